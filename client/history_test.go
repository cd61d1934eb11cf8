package client

import (
	"errors"
	"testing"

	"cairn/event"
)

func TestHistory_LogFor(t *testing.T) {
	h := &history{log: "M", seen: map[string]uint64{"K": 30, "L": 20, "M": 12},
		ancestors: map[string][]event.Ancestor{"M": {{Log: "K", Position: 5}, {Log: "L", Position: 10}}}}
	for _, test := range []struct {
		log         string
		position    uint64
		read, write string
		common      uint64 // last position that both logs share; zero if no error is expected
	}{
		{"", 0, "M", "M", 0}, {"", 12, "M", "M", 0}, {"", 13, "", "", 10}, {"", 20, "", "", 10}, {"", 21, "", "", 5}, {"", 31, "M", "M", 0},
		{"L", 0, "L", "M", 0}, {"L", 10, "L", "M", 0}, {"L", 11, "", "", 10}, {"K", 5, "K", "M", 0}, {"K", 6, "", "", 5},
		{"M", 99, "M", "M", 0}, {"other", 7, "other", "other", 0},
	} {
		for write, want := range map[bool]string{false: test.read, true: test.write} {
			got, err := h.logFor(test.log, test.position, write)
			if got != want {
				t.Errorf("%+v: got %q, %v", test, got, err)
			}
			if test.common == 0 {
				continue
			}
			if p, ok := errors.AsType[*Problem](err); !ok || !IsLogChanged(err) || p.CommonPosition != test.common {
				t.Errorf("got %v, want log-changed with common position %d", err, test.common)
			}
		}
	}
}
