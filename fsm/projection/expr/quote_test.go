package expr

import "testing"

// Go 1.27 prints U+1FAE9, an emoji of Unicode 16, whereas Go 1.26 escapes it.
func TestQuote_IgnoresLaterUnicode(t *testing.T) {
	got := quote("é\"\n\xff\u1c89\U0001fae9")
	want := `"é\"\n\xff\u1c89\U0001fae9"`
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
