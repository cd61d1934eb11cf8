package expr

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var quotable = rangetable.Assigned("15.0.0")

// Quote formats a value as the verb %q does, but with a fixed version of Unicode. That verb escapes the characters that Go's
// tables lack, so use Quote for text that programs built with different versions of Go must store or compare.
func Quote(value any) string {
	var quoted strings.Builder
	for _, r := range fmt.Sprintf("%q", value) {
		if r < utf8.RuneSelf || unicode.Is(quotable, r) {
			quoted.WriteRune(r)
		} else {
			quoted.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return quoted.String()
}

// quote clips user text and quotes it for an error message, which a stopped row stores.
func quote(text string) string { return Quote(clip(text)) }
