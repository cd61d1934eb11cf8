package request

import (
	"bytes"
	"crypto/sha256"
	"testing"
)

// The log stores this digest, so it must not depend on which characters a version of Go considers printable.
func TestAttempt_DigestIgnoresUnicodeVersion(t *testing.T) {
	a := attempt{identity: []string{"key \U0001FAE9"}, bodySum: []byte{1}}
	want := sha256.Sum256([]byte(`call ["key \U0001fae9"] 01`))
	if got := a.digest(); !bytes.HasPrefix(want[:], got[:]) {
		t.Errorf("the digest is %x, want the start of %x", got, want)
	}
}
