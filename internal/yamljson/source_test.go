package yamljson

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// encodings returns text with each line ending and in each encoding that the parser accepts.
func encodings(text string) (all [][]byte) {
	for _, end := range []string{"\n", "\r\n", "\r", "\u0085"} {
		text := strings.ReplaceAll(text, "\n", end)
		var little, big []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
		}
		all = append(all, []byte(text), []byte("\ufeff"+text), little, big)
	}
	return all
}

func TestSplit_RejectsChangedExpressions(t *testing.T) {
	for want, documents := range map[string][]string{
		"as a tag": {
			"rule: ! state.blocked", "rule: !has(state.a)", "rule: !( state.a )", "rule: !!state.a", "rule: !state.a && true",
			"a: 1\n---\ng:\n- rule:\n    ! state.a", "g: {é😀: 1, rule: ! a}", "rule: &r ! a\nb: *r", "rule: ! &r a",
			"rule: &r # why\n  ! a", "rule: ! 'a'", "rule: ! |\n  a", "rule: !", "types: ! [A]", "! A: b", "message: ! no",
		},
		"start of a comment": {"rule: a == 'no #1'", `key: a + " #" + b`},
		"hide the lines": {
			"rule: a // why\n  && b", "rule: > # see // this one too\n  a // why\n  && b", "rule: \"a//\n  && b\"",
			"rule: >\n  a == 'x//y' && c && d\n  && e // it's so\n  && b == 'c'",
		},
	} {
		for _, document := range documents {
			for _, b := range encodings(document) {
				if got, err := Split(b, 1000); err == nil || !strings.Contains(err.Error(), want) {
					t.Fatalf("%q: got %s, %v; want %q", b, got, err, want)
				}
			}
		}
	}
}

func TestSplit_AcceptsIntactExpressions(t *testing.T) {
	for _, document := range []string{
		`rule: "! a"`, "rule: |\n  ! a // why\n  && b", "rule: >\n  ! a\n  && b // why not\nc: d", "rule: a &&\n  ! b",
		"rule: a != 'b' # it's ! so", "a: it's #1, isn't it", "rule: &r # ! no\n  a\nb: *r", "!!str a: !!seq [b]",
		`rule: "a // \"why\" not\n && b"`, "rule: a == ' // '\n  && b", "a: see https://a.example\n  for more",
		"description: a // b\n  c", "a:", "---",
	} {
		for _, b := range encodings(document) {
			if _, err := Split(b, 1000); err != nil {
				t.Fatalf("%q: %v", b, err)
			}
		}
	}
}
