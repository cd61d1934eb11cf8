package event_test

import (
	"reflect"
	"strings"
	"testing"

	"cairn/event"
	"cairn/event/eventtest"
)

func TestFields_AreKnown(t *testing.T) {
	all := eventtest.With(eventtest.Content, eventtest.Naming, eventtest.Placing, eventtest.Noting)
	v := reflect.ValueOf(all)
	for i := range v.NumField() {
		if name := v.Type().Field(i).Name; v.Field(i).IsZero() {
			t.Errorf("eventtest.Fill can't fill field %s", name)
		}
	}
}

func TestFields_InJSON(t *testing.T) {
	want := eventtest.With(eventtest.Content, eventtest.Naming, eventtest.Placing, eventtest.Noting)
	got, err := event.DecodeEvent(event.AppendJSON(nil, &want))
	want.ErasedCopy, want.IDChosen, want.AppendSize, want.AppendPlace, want.AppendKey, want.ByNumber = false, false, 0, 0, "", 0 // not exposed to readers
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
}

func TestFields_InJSONSize(t *testing.T) {
	for name := range eventtest.Fields {
		var e event.Event
		eventtest.Fill(&e, name, strings.Repeat("\x01", 10_000))
		if name == "Data" || name == "Meta" { // these must be valid JSON
			eventtest.Fill(&e, name, strings.Repeat("a", 10_000))
		}
		if size := len(event.AppendJSON(nil, &e)); size > e.JSONSize() {
			t.Errorf("%s: %d bytes of JSON, JSONSize is %d", name, size, e.JSONSize())
		}
	}
}

func TestFields_InCommands(t *testing.T) {
	want := eventtest.With(eventtest.Content, eventtest.Naming)
	c, err := event.DecodeCommand(event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend, Append: event.Append{Events: []event.Event{want}}}))
	if err != nil || !reflect.DeepEqual(c.Append.Events, []event.Event{want}) {
		t.Errorf("got  %+v, %v\nwant %+v", c.Append.Events, err, want)
	}
}

// SameContent compares all content fields and no others.
func TestFields_Compared(t *testing.T) {
	one := eventtest.With(eventtest.Content, eventtest.Naming)
	for name, part := range eventtest.Fields {
		other := one
		eventtest.Fill(&other, name, "z")
		if event.SameContent(&one, &other) != (part != eventtest.Content) {
			t.Errorf("%s: another one is the same: %t", name, part == eventtest.Content)
		}
	}
}
