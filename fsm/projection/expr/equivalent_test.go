package expr

import (
	"strings"
	"testing"
)

// Each class lists expressions that are equivalent to each other, and to none in another class.
func TestEquivalent(t *testing.T) {
	classes := [][]string{
		{"{'a':x.b}", "{ \"a\": x . b, // why\n}\n"}, {"{?'a':x.b}"}, {"{'a':x.?b}"}, {"{'a':x.c}"}, {"{'a ':x.b}"}, {"{'a':y.b}"},
		{"a-b-c", "(a - b) - c"}, {"a-(b-c)"}, {"a", "a // && b"}, {"a //\n&& b", "a&&b"}, {"!a", "! a"}, {"'a'"}, {"b'a'"},
		{"f(a,b)"}, {"a.f(b)"}, {"c.f(b)"}, {"[a,[b]]"}, {"[[a],b]"}, {"[[a,b]]"}, {"[?a,[b]]"}, {"1"}, {"1u"}, {"1.0"}, {"0"}, {"null"},
		{"['é',0.1]", "['é',\n 0.1]"}, {"['é',0.10000000000000000001]"},
		{"-0.10000000000000000001", "-  0.10000000000000000001"}, {"-  0.10000000000000000002"}, {"A{a:1}"}, {"B{a:1}"},
	}
	for i, class := range classes {
		for j, other := range classes {
			for _, b := range other {
				if got := Equivalent(class[0], b); got != (i == j) {
					t.Errorf("Equivalent(%q, %q) = %t", class[0], b, got)
				}
			}
		}
	}
	if Equivalent("1 +", "2 +") {
		t.Error("invalid expressions are equivalent")
	}
}

func TestCompile_SuggestsOperators(t *testing.T) {
	for source, want := range map[string]string{"a='b'": "write ==", "a = 1": "write ==", "a & a": "write &&", "a or a": "write ||", "a AND a": "write &&"} {
		if _, err := Compile(Newest, source, "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}
