package projections

import (
	"testing"

	"cairn/client"
)

func TestFailedText(t *testing.T) {
	for n, want := range map[client.RowCounts]string{
		{Failed: 2}:             "2 rows stopped, each at an event that could not be applied",
		{Failed: 2, Unkeyed: 2}: "2 events have no known row",
		{Failed: 3, Unkeyed: 1}: "2 rows stopped, each at an event that could not be applied, and 1 event has no known row",
	} {
		if got := failedText(n); got != want {
			t.Errorf("%+v: %s, want %s", n, got, want)
		}
	}
}
