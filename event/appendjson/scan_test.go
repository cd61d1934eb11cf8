package appendjson

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"testing"
)

// valueEnd finds the end of every valid JSON value, regardless of what follows it.
func FuzzValueEnd(f *testing.F) {
	for _, seed := range []string{`{"a":["\"",{"b":1}]}`, `"\\"`, `-1.5e3`, `true`, `[[],{}]`, `"é"`, `""`} {
		f.Add([]byte(seed), []byte(`,1`))
		f.Add([]byte(seed), []byte(` ]`))
	}
	f.Fuzz(func(t *testing.T, value, behind []byte) {
		if !jsontext.Value(bytes.Clone(value)).IsValid() || len(behind) == 0 || !strings.ContainsRune(",]} \n", rune(behind[0])) {
			return
		}
		value = bytes.Trim(value, Space)
		if got := valueEnd(append(bytes.Clone(value), behind...), 0); got != len(value) {
			t.Fatalf("%q ends at %d, not %d", value, got, len(value))
		}
	})
}
