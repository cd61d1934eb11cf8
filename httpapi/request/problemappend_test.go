package request

import (
	"testing"

	"cairn/event"
)

func TestViolations_AreTruncated(t *testing.T) {
	list := []event.ViolationError{{Message: "a"}, {Path: "/p", Message: "b"}, {Message: "c"}, {Message: "d"}, {Message: "e"}}
	if got, want := violations(list), ": a; /p: b; c; and 2 more"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
