package client

import (
	"slices"
	"testing"

	"cairn/event"
)

// An event that a worker appends inherits the delivered event's tags and keeps its own, without duplicates. The caller's slices
// are not modified.
func TestInheritTags_Merges(t *testing.T) {
	var u underWay
	d := &Delivery{Group: "mailer", Event: event.Event{Position: 7, Tags: []string{"customer:1", "order:7"}}}
	u.begin(t.Context(), d, true)
	own := []string{"mail:3", "order:7", "spare"}
	a := event.Append{Events: []event.Event{{ID: "sent-7", Tags: own[:2]}}, Settles: []event.Settlement{d.Settlement()}}
	if got, want := u.tagged(&a)[0].Tags, []string{"mail:3", "order:7", "customer:1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(a.Events[0].Tags) != 2 || own[2] != "spare" {
		t.Errorf("the program's tags were changed: %v of %v", a.Events[0].Tags, own)
	}
}
