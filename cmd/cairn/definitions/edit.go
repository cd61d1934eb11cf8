package definitions

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// AddMember returns the text of a YAML or JSON file with one more member in the named definition. path has the member's name,
// preceded by that of its parent if it is nested. value is JSON. The rest of the text stays as it is, including comments.
func AddMember(text []byte, name string, path []string, value string) ([]byte, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("the file is not encoded in UTF-8")
	}
	mapping, err := findDefinition(text, name)
	if err != nil {
		return nil, err
	}
	// A file that begins with a brace and a double quote is parsed as JSON, so a flow mapping in YAML must not get such a name.
	isJSON := mapping.Style&yaml.FlowStyle != 0 && mapping.Content[0].Style&yaml.DoubleQuotedStyle != 0
	if len(path) > 1 {
		if parent := memberOf(mapping, path[0]); parent != nil {
			mapping, path = parent, path[1:]
		} else {
			value = "{" + memberText(path[1], value, isJSON) + "}"
		}
	}
	if mapping.Kind != yaml.MappingNode || mapping.Anchor != "" {
		return nil, errors.New("its place is not a plain mapping")
	}
	member := memberText(path[0], value, isJSON)
	if len(mapping.Content) == 0 {
		return insert(text, offsetOf(text, mapping.Line, mapping.Column+1), member), nil
	}

	first := mapping.Content[0]
	indent := text[offsetOf(text, first.Line, 1):offsetOf(text, first.Line, first.Column)]
	newline := "\n"
	if bytes.Contains(text, []byte("\r\n")) {
		newline = "\r\n"
	}
	separator := newline + string(indent)
	switch {
	case len(bytes.TrimSpace(indent)) > 0:
		separator = ", "
	case mapping.Style&yaml.FlowStyle != 0:
		separator = "," + separator
	case first.Value == "name" && len(mapping.Content) > 2 && isOnLine(mapping.Content[1], first.Line): // the name stays first
		return insert(text, offsetOf(text, first.Line+1, 1), string(indent)+member+newline), nil
	}
	return insert(text, offsetOf(text, first.Line, first.Column), member+separator), nil
}

func isOnLine(name *yaml.Node, line int) bool {
	return name.Line == line && name.Style&(yaml.LiteralStyle|yaml.FoldedStyle) == 0
}

func findDefinition(text []byte, name string) (*yaml.Node, error) {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("no document has the name %s", name)
		}
		if err != nil {
			return nil, err
		}
		for _, root := range document.Content {
			if value := memberOf(root, "name"); value != nil && value.Value == name {
				return root, nil
			}
		}
	}
}

func memberOf(mapping *yaml.Node, name string) *yaml.Node {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return mapping.Content[i+1]
		}
	}
	return nil
}

var plainName = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)

func memberText(name, value string, isJSON bool) string {
	if isJSON || !plainName.MatchString(name) || slices.Contains([]string{"true", "false", "null"}, strings.ToLower(name)) {
		quoted, _ := jsontext.AppendQuote(nil, name) // names are valid UTF-8
		name = string(quoted)
	}
	return name + ": " + value
}

// offsetOf converts a line and a column in characters, both counted from 1, to an offset in bytes.
func offsetOf(text []byte, line, column int) int {
	rest := bytes.TrimPrefix(text, []byte("\ufeff"))
	for range line - 1 {
		_, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	for range column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest = rest[size:]
	}
	return len(text) - len(rest)
}

func insert(text []byte, at int, added string) []byte {
	return slices.Concat(text[:at], []byte(added), text[at:])
}
