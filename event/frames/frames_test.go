package frames

import (
	"bufio"
	"bytes"
	"reflect"
	"testing"

	"cairn/event"
	"cairn/event/eventtest"
)

const line = `{"events":[]}` + "\n"

// samples returns an event for each field, and one with all stored fields.
func samples() []event.Event {
	all := []event.Event{eventtest.With(eventtest.Content, eventtest.Naming), {ContentType: "image/png", Erased: true}}
	for field := range eventtest.Fields {
		e := event.Event{Data: []byte("null")}
		eventtest.Fill(&e, field, "a")
		all = append(all, e)
	}
	return all
}

func TestDecode_MatchesJSON(t *testing.T) {
	for _, e := range samples() {
		want, err := event.DecodeEvent(event.AppendJSON(nil, &e))
		if err != nil {
			t.Fatal(err)
		}
		page := append(Append(nil, &e), line...)
		got, rest, err := Decode(nil, page)
		clear(page[:len(page)-len(line)])
		if err != nil || string(rest) != line || !reflect.DeepEqual(got, []event.Event{want}) {
			t.Errorf("got %#v, %q, %v; want %#v", got, rest, err, want)
		}
	}
}

func TestAppend_MatchesSpecification(t *testing.T) {
	e := event.Event{
		Position: 300, Version: 2, Time: 3, Schema: 4, Erased: true, Data: []byte("7"), Meta: []byte("{}"), Stream: "s", ID: "i", Type: "T",
		CorrelationID: "o", CausationID: "u", Compensates: "m", ContentType: "x", Trace: "r", By: "y", Tags: []string{"p", "q"},
	}
	const want = "\x01\x21\x00\x00\x00" + "\xac\x02\x02\x03\x04\x01" + "\x017\x02{}" + "\x01s\x01i\x01T\x01o\x01u\x01m\x01x\x01r\x01y" + "\x01p\x01q"
	if got := Append(nil, &e); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadPage_RejectsEveryTruncation(t *testing.T) {
	e := event.Event{ContentType: "text/plain", Data: []byte(line + line + line)}
	page := append(Append(Append(nil, &e), &e), line...)
	two := bytes.Repeat(page, 2)
	for n := range two {
		got, err := ReadPage(nil, bufio.NewReaderSize(bytes.NewReader(two[:n]), 16))
		if complete := n >= len(page); complete != (err == nil) || complete && !bytes.Equal(got, page) {
			t.Fatalf("with %d of %d bytes: got %q, %v", n, len(page), got, err)
		}
	}
}

// Events that decode survive another round trip, and ReadPage returns a prefix of its input.
func FuzzDecode(f *testing.F) {
	for _, e := range samples() {
		f.Add(append(Append(nil, &e), line...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if page, _ := ReadPage(nil, bufio.NewReaderSize(bytes.NewReader(b), 16)); !bytes.HasPrefix(b, page) {
			t.Fatalf("ReadPage returned %q", page)
		}
		events, _, err := Decode(nil, b)
		if err != nil || len(events) == 0 || b[0] != kindBinary {
			return
		}
		if again, _, err := Decode(nil, Append(nil, &events[0])); err != nil || !reflect.DeepEqual(again, events[:1]) {
			t.Fatalf("got %+v, %v; want %+v", again, err, events[0])
		}
	})
}
