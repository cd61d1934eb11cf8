package agents

import (
	"strings"
	"testing"

	"cairn/event"
)

// An agent that takes history for news would act on it.
func TestHead_MarksHistory(t *testing.T) {
	for _, isHistory := range []bool{false, true} {
		got := head(&event.Event{Stream: "order-1", Type: "Placed", History: isHistory})
		if strings.Contains(got, "Placed (history)") != isHistory {
			t.Errorf("got %q for an event whose mark is %t", got, isHistory)
		}
	}
}
