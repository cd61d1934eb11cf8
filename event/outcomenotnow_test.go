package event

import (
	"bytes"
	"reflect"
	"testing"
)

// Earlier releases have no wire code for the outcome NotNow, so it must be encoded in a way that they understand.
func TestOutcome_NotNowWireFormat(t *testing.T) {
	o := Outcome{Code: NotNow, Reason: "busy"}
	want := []byte("\x05\x0ftry again: busy")
	if got := EncodeOutcome(nil, &o); !bytes.Equal(got, want) {
		t.Errorf("encoded as %q, want %q", got, want)
	}
	if got, n, err := DecodeOutcome(want); err != nil || n != len(want) || !reflect.DeepEqual(got, o) {
		t.Errorf("decoded as %+v, %d bytes, %v", got, n, err)
	}
}
