package idempotency

import "testing"

func TestUnquote(t *testing.T) {
	for value, want := range map[string]string{
		`k`: `k`, `"k"`: `k`, `""`: ``, `"a\"b\\c"`: `a"b\c`,
		`"`: `"`, `"k`: `"k`, `k"`: `k"`, `"a"b"`: `"a"b"`, `"a\b"`: `"a\b"`, // not valid RFC 8941 strings, so they stay unchanged
	} {
		if got := Unquote(value); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestOther(t *testing.T) {
	for id, want := range map[string]string{`k/0`: `"k"/0`, `a"b/0`: `"a\"b"/0`, `k/1`: ``, `/0`: ``, `018f2c4e`: ``} {
		got := Other(id, 0)
		if got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
		if back := Other(got, 0); want != "" && back != id {
			t.Errorf("%s: the other spelling of %s is %s", id, got, back)
		}
	}
}
