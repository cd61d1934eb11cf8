package expr

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var quotable = rangetable.Assigned("15.0.0")

// quote clips user text and quotes it for an error message. It is strconv.Quote with a fixed version of Unicode, because a
// stopped row stores the message, and nodes that were built with different versions of Go must store the same one.
func quote(text string) string {
	var quoted strings.Builder
	for _, r := range strconv.Quote(clip(text)) {
		if r < utf8.RuneSelf || unicode.Is(quotable, r) {
			quoted.WriteRune(r)
		} else {
			quoted.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return quoted.String()
}
