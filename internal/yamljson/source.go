package yamljson

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Source is the text of a YAML file. It finds parts of values that the parser dropped without reporting an error.
//
// Some characters of CEL expressions have another meaning in YAML. In `rule: !state.blocked`, for example, the parser
// takes the expression for a tag and returns an empty value. Check compares parsed nodes with the text to detect this.
type Source struct {
	text    string
	offsets []int // byte offset of each character
	lines   []int // index in offsets of the first character of each line
}

// NewSource indexes a file, counting lines and columns as the parser does.
func NewSource(b []byte) *Source {
	s := &Source{text: strings.ReplaceAll(decoded(b), "\r\n", "\n"), lines: []int{0}}
	s.text = lineBreaks.Replace(s.text)
	s.offsets = make([]int, 0, len(s.text))
	for at, r := range s.text {
		s.offsets = append(s.offsets, at)
		if r == '\n' {
			s.lines = append(s.lines, len(s.offsets))
		}
	}
	return s
}

var lineBreaks = strings.NewReplacer("\r", "\n", "\u0085", "\n", "\u2028", "\n", "\u2029", "\n")

// decoded returns b as UTF-8 without a byte order mark.
func decoded(b []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // invalid input is replaced, and the parser reports it
	return string(text)
}

// from returns the text from the start of n, including its anchor and tag, to the end of the file.
func (s *Source) from(n *yaml.Node) string {
	if n.Line < 1 || n.Line > len(s.lines) {
		return ""
	}
	i := s.lines[n.Line-1] + n.Column - 1
	if i < len(s.offsets) {
		return s.text[s.offsets[i]:]
	}
	return ""
}

const tagAdvice = `YAML reads a leading "!" as a tag, not as part of the value: quote the whole value, as in "!state.blocked"`

var (
	standardTag = regexp.MustCompile(`^!!(str|int|float|bool|null|binary|timestamp|merge|value|map|seq|set|omap|pairs)$`)
	// bareTag matches the tag "!", which leaves no trace in a parsed node. An anchor and comments may precede it.
	bareTag = regexp.MustCompile(`^(&[\w-]+(\s|#.*\n)+)?!(\s|$|<!>)`)
	// celToken matches a CEL string, a URL, a CEL comment (group 1), or the quote of an unterminated string (group 2).
	celToken = regexp.MustCompile(`'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\w://\S*|(//.*)|\B(['"])`)
	// proseKeys name the values that are never expressions.
	proseKeys = []string{"name", "message", "title", "description", "$comment"}
)

// Check returns an error for the first value under n that YAML syntax has truncated or changed. n must have been parsed
// from the source. Anchors and aliases need no check, because no expression begins with '&' or '*'.
func (s *Source) Check(n *yaml.Node) error { return s.check(n, false /* isProse */) }

func (s *Source) check(n *yaml.Node, isProse bool) error {
	unknownTag := n.Style&yaml.TaggedStyle != 0 && !standardTag.MatchString(n.Tag)
	text := s.from(n)
	mayHaveBareTag := n.Anchor != "" || strings.HasPrefix(text, "!")
	if unknownTag || mayHaveBareTag && bareTag.MatchString(text) {
		return fmt.Errorf("line %d: %s", n.Line, tagAdvice)
	}
	if n.Tag == "!!str" && n.Style&yaml.LiteralStyle == 0 && !isProse {
		return s.checkComments(n)
	}
	for i, part := range n.Content {
		isValue := n.Kind == yaml.MappingNode && i%2 == 1
		partIsProse := isValue && slices.Contains(proseKeys, n.Content[i-1].Value)
		if err := s.check(part, partIsProse); err != nil {
			return err
		}
	}
	return nil
}

// checkComments rejects a YAML comment that begins inside a CEL string, and a CEL comment that has absorbed the
// following lines because YAML folded them into one.
func (s *Source) checkComments(n *yaml.Node) error {
	if n.LineComment == "" && !strings.Contains(n.Value, "//") {
		return nil
	}
	text := s.from(n)
	if n.Style&yaml.FoldedStyle != 0 {
		_, text, _ = strings.Cut(text, "\n") // the header may have a comment of its own
	}

	for _, token := range celToken.FindAllStringSubmatch(n.Value, -1) {
		comment := token[1]
		quote := token[2]
		if quote != "" && n.Style == 0 && strings.Contains(n.LineComment, quote) {
			return fmt.Errorf(`line %d: YAML reads " #" as the start of a comment, even inside %s…%[2]s: quote the whole value`, n.Line, quote)
		}
		// Each "//" of the value corresponds to the next one in the text.
		for i := range strings.Count(token[0], "//") {
			_, text, _ = strings.Cut(text, "//")
			if i == 0 && comment != "" && !lineHasWords(text, len(strings.Fields(comment[2:]))) {
				return fmt.Errorf(`line %d: YAML joins the lines of this value, so its // comment would hide the lines after it: write the value as a "|" block`, n.Line)
			}
		}
	}
	return nil
}

// lineHasWords reports whether the first line of text has at least n words.
func lineHasWords(text string, n int) bool {
	line, _, _ := strings.Cut(text, "\n")
	for range strings.FieldsSeq(line) {
		n--
		if n <= 0 {
			break
		}
	}
	return n <= 0
}
