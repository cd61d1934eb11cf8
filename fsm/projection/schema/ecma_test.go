package schema

import (
	"fmt"
	"hash/fnv"
	"strings"
	"testing"

	"cairn/fsm/projection/expr"
)

// Each case lists matching and non-matching strings. Patterns and strings are JSON-encoded.
func TestPatterns_FollowECMA262(t *testing.T) {
	for _, c := range []struct {
		pattern string
		texts   string
	}{
		{`^\\p{L}+$`, `["Grüße","日本"],["a1"]`},
		{`^\\p{Letter}\\P{L}$`, `["a1","é-"],["ab","12"]`},
		{`^[\\p{Lu}\\d_]+$`, `["ÄB_1"],["äb"]`},
		{`^[^\\p{Lu}]+$`, `["äb"],["Äb"]`},
		{`^\\p{Script=Greek}+$`, `["αβγ"],["abc"]`},
		{`^caf\\u00e9$`, `["café"],["cafe"]`},
		{`^[\\u{1f600}-\\u{1f64f}\\ud83d\\ude80]$`, `["😀","🚀"],["a"]`},
		{`^\\x41\\cJ\\0$`, `["A\n\u0000"],["A"]`},
		{`^\\S+$`, `["abc"],["a\u00a0b","a\ufeff","a b","a\u2028"]`},
		{`^\\s$`, `["\u00a0","\u000b","\u3000"],["a","\u200b"]`},
		{`^[\\S ]+$`, `["a b"],["a\u00a0b"]`},
		{`^.$`, `["a","\u0085"],["\r","\u2029","\n"]`},
		{`^a$`, `["a"],["a\n"]`},
		{`^[[]x]$`, `["[x]"],["x"]`},
		{`^[^]$`, `["\n","a"],["ab"]`},
		{`^a|[]`, `["a"],["b"]`},
		{`^[\\b]$`, `["\b"],["b"]`},
		{`^(?<year>\\d{4})\\/(?:0[1-9]|1[0-2])$`, `["2026/01"],["2026/13"]`},
		// Earlier releases accepted RE2-only syntax.
		{`(?i)^abc$`, `["ABC"],["abd"]`},
		{`\\Aabc\\z`, `["abc"],["abcd"]`},
		{`^[[:alpha:]]+$`, `["abc"],["1"]`},
	} {
		d, err := compile(expr.Newest, []byte(strings.ReplaceAll(`{"properties":{"yes":{"items":{"pattern":"P"}},"no":{"items":{"not":{"pattern":"P"}}}}}`, `"P"`, `"`+c.pattern+`"`)), false)
		if err != nil {
			t.Errorf("%s: %v", c.pattern, err)
			continue
		}
		yes, no, _ := strings.Cut(c.texts, "],[")
		data := `{"yes":` + yes + `],"no":[` + no + `}`
		if found := d.validate([]byte(data)); found != nil {
			t.Errorf("%s: %s: %v", c.pattern, data, found)
		}
	}
}

func TestPatterns_ReportUnsupportedSyntax(t *testing.T) {
	for pattern, want := range map[string]string{
		`^(?=.*[0-9])`: "lookahead", `^(?!x)`: "lookahead", `(?<=a)b`: "lookbehind", `(?<!a)b`: "lookbehind",
		`(a)\\1`: `a reference to a group, \1,`, `(?<n>a)\\k<n>`: "a reference to a group", `\\p{IDS}`: `\p{IDS} is unknown`,
		`\\ud83d`: "half of a surrogate pair", `\\u12`: "does not have enough digits", `\\u{110000}`: "not a code point",
	} {
		_, err := compile(expr.Newest, []byte(`{"pattern":"`+pattern+`"}`), false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", pattern, err, want)
		}
	}
	// The older engine interprets all patterns as RE2.
	if _, err := compile(expr.Doubles, []byte(`{"pattern":"\\p{L}"}`), false); err == nil {
		t.Error("engine 1 knows \\p{L}")
	}
}

// Character classes must not depend on the Unicode version of the build, or nodes would disagree.
func TestProperties_AreStable(t *testing.T) {
	h := fnv.New64a()
	for _, name := range strings.Fields("L Lu Ll Lt Lm Lo M Mn Mc Me N Nd Nl No P Pc Pd Ps Pe Pi Pf Po S Sm Sc Sk So Z Zs Zl Zp Cc Cf " +
		"Script=Latin Script=Greek Script=Cyrillic Script=Arabic Script=Hebrew Script=Han Script=Hiragana Script=Katakana Script=Hangul Script=Thai Script=Common") {
		re2, _, err := fromECMA(`\p{` + name + `}\P{` + name + `}`)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(h, name, re2)
	}
	if got, want := h.Sum64(), uint64(0x802d0165cd721e16); got != want {
		t.Errorf("the classes come to %#x, want %#x", got, want)
	}
	if _, _, err := fromECMA(`\p{Script=Garay}`); err == nil {
		t.Error("got no error for a script of Unicode 16, want one")
	}
}
