// Package yamljson converts YAML documents to JSON. Numbers keep all their digits, dates stay as they
// are written, and keys may look like numbers. A number with leading zeros, such as 0123, is an error,
// because YAML would read it as another number. So is a value that a tag or a comment would change; see Source.
package yamljson

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"math/big"
	"regexp"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Split converts the non-empty documents of a YAML file to JSON. limit caps their total size in bytes, because
// expanding aliases can turn a short file into a very large one.
func Split(b []byte, limit int) ([][]byte, error) {
	var documents [][]byte
	var all []byte // the documents, one after the other
	b = withoutFence(b)
	dec := yaml.NewDecoder(bytes.NewReader(b))
	source := NewSource(b)
	for {
		var root yaml.Node
		err := dec.Decode(&root)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, explain(b, err)
		}
		if err := source.Check(&root); err != nil {
			return nil, err
		}
		w := writer{limit: limit, scalars: map[*yaml.Node][]byte{}}
		if err := w.addScalars(&root); err != nil {
			return nil, err
		}
		var v any
		if err := root.Decode(&v); err != nil { // detects duplicate keys and cyclic aliases
			return nil, err
		}
		begin := len(all)
		all, err = w.appendNode(all, &root)
		if err != nil {
			return nil, err
		}
		doc := slices.Clip(all[begin:])
		if string(doc) != "null" {
			documents = append(documents, doc)
		}
	}
}

// fenced matches text in a Markdown code fence, as pasted from a web page or chat.
var fenced = regexp.MustCompile("(?s)^(\\s*)```[\\w ]*(\r?\n.*\n)```\\s*$")

// withoutFence removes a surrounding code fence, preserving line numbers.
func withoutFence(b []byte) []byte {
	if found := fenced.FindSubmatch(b); found != nil {
		return slices.Concat(found[1], found[2])
	}
	return b
}

// foreignLine matches a code fence or C-style comment, which users may expect YAML to ignore.
var foreignLine = regexp.MustCompile("(?m)^(?:```|//|/\\*)")

// negatedValue matches a line with an unquoted value that begins with one '!'.
var negatedValue = regexp.MustCompile(`(?m)^[^#"'\n]*\S: +![^!]`)

// explain adds hints about common causes to a syntax error, and the line number if the parser omitted it.
func explain(b []byte, err error) error {
	if !strings.HasPrefix(err.Error(), "yaml: line ") {
		err = fmt.Errorf("line %d: %w", lineOf(b, err), err)
	}
	at := foreignLine.FindIndex(b)
	switch {
	case at != nil:
		return fmt.Errorf("%w: remove line %d, or begin it with # if it is a comment", err, bytes.Count(b[:at[0]], []byte("\n"))+1)
	case negatedValue.MatchString(decoded(b)):
		return fmt.Errorf("%w: %s", err, tagAdvice)
	case strings.Contains(err.Error(), "mapping values are not allowed"): // YAML parses "a ? b : c" as a key and a value
		return fmt.Errorf("%w: quote a text that contains \": \"", err)
	case strings.Contains(err.Error(), "expected <document start>"):
		return fmt.Errorf("%w: it is read as YAML, which needs a line with --- between documents. JSON has no comments", err)
	}
	return err
}

// lineOf finds the line that causes err, by binary search for the shortest prefix of b that produces the same error.
func lineOf(b []byte, err error) int {
	end := sort.Search(len(b), func(end int) bool {
		dec := yaml.NewDecoder(bytes.NewReader(b[:end+len(firstLine(b[end:]))]))
		for {
			if prefixErr := dec.Decode(new(yaml.Node)); prefixErr != nil {
				return prefixErr.Error() == err.Error()
			}
		}
	})
	return bytes.Count(b[:end], []byte("\n")) + 1
}

func firstLine(b []byte) []byte {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	return line
}

// writer writes a document as JSON.
type writer struct {
	limit   int
	scalars map[*yaml.Node][]byte // the JSON encoding of each scalar
}

// addScalars caches the JSON encoding of the scalars under n and retags them as strings, so that each is converted only
// once, however many aliases refer to it. It rejects a key that is a list or mapping.
func (w *writer) addScalars(n *yaml.Node) error {
	for i, part := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey && len(part.Content) > 0 {
			return fmt.Errorf("line %d: a key must be a text", part.Line)
		}
		if err := w.addScalars(part); err != nil {
			return err
		}
		if part.Kind != yaml.ScalarNode || isKey && part.ShortTag() == "!!merge" {
			continue
		}
		if !isKey || part.Anchor != "" { // an alias of a key may be a value
			var err error
			if w.scalars[part], err = appendScalar(nil, part); err != nil {
				return err
			}
		}
		part.Tag = "!!str"
	}
	return nil
}

func (w *writer) appendNode(dst []byte, n *yaml.Node) (_ []byte, err error) {
	switch n.Kind {
	case yaml.DocumentNode:
		return w.appendNode(dst, n.Content[0])
	case yaml.AliasNode:
		return w.appendNode(dst, n.Alias)
	case yaml.MappingNode:
		dst, err = w.appendMapping(dst, n)
	case yaml.SequenceNode:
		dst = append(dst, '[')
		for i, element := range n.Content {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = w.appendNode(dst, element); err != nil {
				return nil, err
			}
		}
		dst = append(dst, ']')
	default:
		dst = append(dst, w.scalars[n]...)
	}
	if err != nil {
		return dst, err
	}
	if len(dst) > w.limit {
		return dst, fmt.Errorf("with all aliases written out, it has more than %d bytes", w.limit)
	}
	return dst, nil
}

func appendScalar(dst []byte, n *yaml.Node) ([]byte, error) {
	if err := n.Decode(new(any)); err != nil { // rejects a value that does not match its tag, such as "!!bool text"
		return nil, err
	}
	switch n.ShortTag() {
	case "!!null":
		return append(dst, "null"...), nil
	case "!!bool":
		return append(dst, strings.ToLower(n.Value)...), nil
	case "!!int", "!!float":
		return appendNumber(dst, n)
	case "!!binary":
		var text string
		if err := n.Decode(&text); err != nil {
			return nil, err
		}
		return appendText(dst, text), nil
	}
	return appendText(dst, n.Value), nil
}

var (
	leadingZero = regexp.MustCompile(`^[-+]?0[0-9]`)
	// farExponent matches numbers whose exponent is far beyond the range of float64, which would be slow to compare
	// exactly.
	farExponent = regexp.MustCompile(`^[-+]?[0-9.]+[eE][-+]?0*[1-9][0-9]{3}`)
)

// appendNumber appends a number in normalized form: 10.00 becomes 10, and 0x1F becomes 31. Stored schemas use that
// form, and registering a schema again must produce the same bytes. Only a number that does not fit an int64, uint64 or
// float64 keeps its original digits.
func appendNumber(dst []byte, n *yaml.Node) ([]byte, error) {
	var v any
	if err := n.Decode(&v); err != nil {
		return nil, err
	}
	written := strings.ReplaceAll(n.Value, "_", "")
	isJSON := jsontext.Value(written).IsValid()
	hasFarExponent := farExponent.MatchString(written)
	normalized, err := json.Marshal(v) // fails for .inf and .nan
	if err != nil || leadingZero.MatchString(written) || hasFarExponent && !isJSON {
		return nil, fmt.Errorf("can't be written as JSON: line %d: the number %s: write it in decimal, or quote it if it is a text: '%s'", n.Line, n.Value, n.Value)
	}
	if hasFarExponent {
		return append(dst, written...), nil
	}

	exact, ok := new(big.Rat).SetString(written)
	rounded, _ := new(big.Rat).SetString(string(normalized))
	if ok && exact.Cmp(rounded) == 0 {
		return append(dst, normalized...), nil
	}
	if ok && !isJSON { // not valid JSON, because it starts with '+' or '.', or ends with '.'
		digits, _ := exact.FloatPrec()
		written = exact.FloatString(digits)
	}
	return append(dst, written...), nil
}

func appendText(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // the error only says that invalid UTF-8 was replaced
	return dst
}

func (w *writer) appendMapping(dst []byte, n *yaml.Node) ([]byte, error) {
	dst = append(dst, '{')
	for i, m := range membersOf(n) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendText(dst, m.name)
		dst = append(dst, ':')
		var err error
		if dst, err = w.appendNode(dst, m.value); err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}

type member struct {
	name  string
	value *yaml.Node
}

// membersOf returns the members of a mapping, sorted by name. Explicit members take precedence over merged ("<<") ones.
func membersOf(n *yaml.Node) []member {
	var members []member
	var merged []*yaml.Node
	known := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.Kind == yaml.AliasNode {
			key = key.Alias
		}
		if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
			continue
		}
		known[key.Value] = true
		members = append(members, member{key.Value, value})
	}

	for len(merged) > 0 {
		from := merged[0]
		merged = merged[1:]
		switch from.Kind {
		case yaml.AliasNode:
			merged = append([]*yaml.Node{from.Alias}, merged...)
		case yaml.SequenceNode:
			merged = append(append([]*yaml.Node{}, from.Content...), merged...)
		default: // a mapping: yaml has checked that
			for _, m := range membersOf(from) {
				if !known[m.name] {
					known[m.name] = true
					members = append(members, m)
				}
			}
		}
	}
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return members
}
