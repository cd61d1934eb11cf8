package client

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"math/rand/v2"
	"slices"
	"testing"
)

var plainValues = []string{`{"a":[1,{"b":"}"}],"b":true,"ab":{"a":null,"b":-0.5}}`, `["größer 😀 0123456789\n\"",10.25,false,{},[]]`, `"01234567\\"`, `-10`}

// checkAfterValue fails if afterValue accepts input that a JSON decoder would reject or compact. It reports whether the value was accepted.
func checkAfterValue(t *testing.T, b []byte) bool {
	rest := afterValue(b, 0)
	if rest == nil {
		return false
	}
	value := b[:len(b)-len(rest)]
	var compact bytes.Buffer
	if json.Compact(&compact, value) != nil || !bytes.Equal(compact.Bytes(), value) || !jsontext.Value(value).IsValid() {
		t.Fatalf("accepts %q of %q", value, b)
	}
	return true
}

func TestAfterValue_MatchesDecoder(t *testing.T) {
	for _, value := range plainValues {
		if rest := afterValue([]byte(value+"}"), 0); string(rest) != "}" {
			t.Errorf("%s: leaves %q", value, rest)
		}
	}
	const some = "{}[]\",:\\ \n\x00\x1f\x7f\x80\xc3\xed\xa0\xff-+.eE019abtnu"
	r, accepted := rand.New(rand.NewPCG(1, 2)), 0
	for range 200_000 {
		b := []byte(plainValues[r.IntN(len(plainValues))])
		for range r.IntN(3) + 1 {
			switch at, c := r.IntN(len(b)), some[r.IntN(len(some))]; r.IntN(3) {
			case 0:
				b[at] = c
			case 1:
				b = slices.Insert(b, at, c)
			default:
				b = append(b[:at], b[min(at+1, len(b)-1):]...)
			}
		}
		if checkAfterValue(t, append(b, '}')) {
			accepted++
		}
	}
	if accepted < 10_000 {
		t.Errorf("accepts only %d", accepted)
	}
}

func FuzzAfterValue(f *testing.F) {
	for _, value := range plainValues {
		f.Add([]byte(value + "}"))
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkAfterValue(t, b) })
}
