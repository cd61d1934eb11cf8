package appendjson

import (
	"fmt"
	"reflect"
	"testing"

	"cairn/event"
	"cairn/event/eventtest"
)

const testLog = "0192f0c1-0000-7000-8000-000000000001"

// A node decodes the same append that the client encoded.
func TestAppend_RoundTrip(t *testing.T) {
	want := event.Append{
		Events: []event.Event{
			eventtest.With(eventtest.Content, eventtest.Naming),
			{Stream: "s", Type: "T", ID: "i", IDChosen: true, Tags: []string{"é", "\u2028"}, Data: []byte(`{"a":"\u00e9"}`)},
		},
		Conditions: []event.Condition{
			{Kind: event.StreamAtVersion, Stream: "a", Version: 7},
			{Kind: event.StreamAtVersion, Stream: "a", Version: 7, Log: testLog},
			{Kind: event.StreamExists, Stream: "b"},
			{Kind: event.StreamMissing, Stream: "c"},
			{Kind: event.NoMatch, After: 123, Log: testLog, Query: event.Query{
				Items:    []event.QueryItem{{Types: []string{"T"}, Tags: []string{"x:1"}}, {Tags: []string{"y"}}, {Types: []string{"U"}}},
				Category: "order", Streams: []string{"order-1"},
			}},
		},
		Settles: []event.Settlement{{Group: "mailer", Position: 5, Fence: 9}},
	}
	var w Encoder
	if w.Append(&want); w.Err != nil {
		t.Fatal(w.Err)
	}
	got, err := Decode(w.B, func(name string, _ []byte) error { return fmt.Errorf("the member %q is unknown", name) })
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s\ngot  %+v, %v\nwant %+v", w.B, got, err, want)
	}
}
