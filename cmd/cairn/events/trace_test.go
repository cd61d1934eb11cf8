package events

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// A time that the CLI prints in a table is exact, so it can be passed to --at.
func TestTimesOfTables(t *testing.T) {
	e := event.Event{Stream: "a", Position: 7, Version: 1, Time: 1767323042123456789, Type: "T", Data: []byte("1")}
	var out bytes.Buffer
	a := &cli.App{Stdout: &out, Output: "text", Full: true}
	w := a.NewEventWriter(false, "DATA")
	w.Write(e)
	if err := errors.Join(w.Flush(), drawTrace(a, traced([]event.Event{e}))); err != nil {
		t.Fatal(err)
	}
	times := regexp.MustCompile(`20\d\d-\S+Z`).FindAllString(out.String(), -1)
	for _, text := range times {
		if ns, err := event.ParseTime(text); ns != e.Time || err != nil {
			t.Errorf("%s is not the time of the event, %v", text, err)
		}
	}
	if len(times) != 2 {
		t.Errorf("got %s", out.String())
	}
}

// A chain of causes and effects of any length is drawn with a bounded line width.
func TestTrace_Deep(t *testing.T) {
	var events []event.Event
	for i := range 20_000 {
		e := event.Event{Stream: "s", Type: "T", ID: fmt.Sprint(i), CausationID: fmt.Sprint(i - 1)}
		e.Position = uint64(i + 1)
		events = append(events, e)
	}
	lines := traced(events)
	if len(lines) != len(events) || lines[len(lines)-1].depth != len(events)-1 {
		t.Fatalf("%d lines, the last at depth %d", len(lines), lines[len(lines)-1].depth)
	}
	if got := lines[len(lines)-1].branch(); len(got) > 100 || !strings.HasSuffix(got, "(19999) ") {
		t.Errorf("got %q", got)
	}
}
