package agents

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"cairn/client"
	"cairn/event"
	"cairn/internal/conversation"
)

const (
	// maxAnswer is the maximum size of a tool result in bytes. Results consume model tokens, and some MCP clients
	// truncate larger ones.
	maxAnswer = 8 << 10
	// maxHints is the part of maxAnswer reserved for Cairn's hints, which follow the quoted content.
	maxHints = 1 << 10
	// quotePrefix marks each line of untrusted content, such as event data.
	quotePrefix = "| "
)

// answer builds the text of a tool result.
type answer struct{ b strings.Builder }

// printf adds an unquoted line of text written by Cairn.
func (a *answer) printf(format string, args ...any) {
	a.b.WriteString(fmt.Sprintf(format, args...))
	a.b.WriteByte('\n')
}

// quote adds a line of untrusted content. It returns false if the line does not fit.
func (a *answer) quote(line string) bool {
	if a.b.Len()+len(quotePrefix)+len(line) >= maxAnswer-maxHints {
		return false
	}
	a.printf("%s%s", quotePrefix, line)
	return true
}

// room returns the maximum length of the next quoted line.
func (a *answer) room() int { return max(0, maxAnswer-maxHints-a.b.Len()-len(quotePrefix)-1) }

func (a *answer) text() string { return clip(a.b.String(), maxAnswer) }

// clip truncates s to at most n bytes, at a rune boundary.
func clip(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// cut is like clip, but appends an ellipsis if it truncates s.
func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return clip(s, n) + "…"
}

// plain makes untrusted text safe to print on one line by escaping non-printable characters, such as Unicode line
// separators and bidirectional overrides. It uses \u escapes, so JSON strings keep their value.
func plain(s string) string {
	if !strings.ContainsFunc(s, isHidden) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case !isHidden(r):
			b.WriteRune(r)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

func isHidden(r rune) bool { return !unicode.IsPrint(r) }

// word quotes s if that is necessary for it to be read as a single field.
func word(s string) string {
	if s == "" || strings.ContainsAny(s, " \"[]@") || strings.ContainsFunc(s, isHidden) {
		return strconv.Quote(s)
	}
	return s
}

// maxTags is how many bytes of an event's tags are shown.
const maxTags = 400

// head formats an event's position, time, stream, version, type, history mark and tags.
func head(e *event.Event) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d %s %s@%d %s ", e.Position, time.Unix(0, e.Time).UTC().Format(time.RFC3339), word(e.Stream), e.Version, word(e.Type))
	if e.History {
		b.WriteString("(history) ")
	}
	if len(e.Tags) > 0 {
		tags := make([]string, len(e.Tags))
		for i, tag := range e.Tags {
			tags[i] = word(tag)
		}
		b.WriteString("[" + cut(strings.Join(tags, " "), maxTags) + "] ")
	}
	return b.String()
}

// content returns an event's data as text. For non-JSON data it returns only the size and content type.
func content(e *event.Event) string {
	switch {
	case e.Erased:
		return "(erased)"
	case e.ContentType != "":
		return fmt.Sprintf("(%d bytes of %s)", max(len(e.Data), int(e.DataSize)), word(e.ContentType))
	}
	return string(e.Data)
}

// listable returns a preview of e, limited to most bytes: its conversation text if it has any, otherwise its data. rest
// is the number of omitted bytes.
func listable(e *event.Event, most int) (text string, rest int) {
	if said, ok := conversation.Text(e); ok { // an agent framework's raw data is hard to read
		return excerpt(said, 0, most)
	}
	text, rest = excerpt(content(e), 0, most)
	if e.DataSize > 0 && e.ContentType == "" { // e.Data is itself a truncated preview
		rest += int(e.DataSize) - len(e.Data)
	}
	return text, rest
}

// whole returns an event's conversation text followed by its data. It omits the data of agent framework checkpoints.
func whole(e *event.Event) string {
	said, _ := conversation.Text(e)
	if conversation.IsCheckpoint(e) {
		return said
	}
	return strings.TrimSpace(said + " " + content(e))
}

// excerpt returns the part of s that starts at offset skip and fits in most bytes after escaping. left is the number of
// bytes of s after that part.
func excerpt(s string, skip, most int) (part string, left int) {
	skip = min(skip, len(s))
	for skip > 0 && skip < len(s) && !utf8.RuneStart(s[skip]) {
		skip--
	}
	s = s[skip:]

	// Escaping makes the text longer, so shorten it in proportion until the escaped form fits.
	limit := max(most, 0)
	n := len(clip(s, limit))
	part = plain(s[:n])
	for len(part) > limit {
		n = len(clip(s, n*limit/len(part)))
		part = plain(s[:n])
	}
	return part, len(s) - n
}

// explain converts an error to a tool result.
func explain(err error) *answer {
	a := new(answer)
	var p *client.Problem
	switch {
	case errors.As(err, new(*argumentError)):
		a.printf("%s", plain(err.Error()))
	case client.IsUnknown(err):
		a.printf("It is not known whether this was written: %s", plain(err.Error()))
		a.printf("Check with find_events before you retry.")
	case errors.As(err, &p) && p.Right != "":
		a.printf("Your token does not allow this. Missing permission: %s. describe_log lists your permissions.", plain(p.Right))
	case errors.As(err, &p):
		a.printf("%s", plain(p.Detail))
	default:
		a.printf("The call failed: %s", plain(err.Error()))
	}
	return a
}

// quoteText adds a quoted line consisting of head and the text from offset skip, truncated to most bytes or to the
// available space. It returns the number of remaining bytes of text.
func (a *answer) quoteText(head, text string, skip, most int) (left int) {
	shown, left := excerpt(text, skip, min(most, a.room()-len(head)))
	a.quote(head + shown)
	return left
}
