package event

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// family is a set of logs that were restored from each other. An event has the same ID in all of them.
type family struct {
	logs  [][]Event
	names map[string]int // indexes into logs
	next  int
}

func (f *family) add(log int, typ string, body any) {
	data, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	f.next++
	f.logs[log] = append(f.logs[log], Event{Type: typ, Position: uint64(len(f.logs[log]) + 1), ID: fmt.Sprint(f.next), Data: data})
}

// own returns the events of the system stream $log.
func (f *family) own(log int) (events []Event) {
	for _, e := range f.logs[log] {
		if e.Type != "T" {
			events = append(events, e)
		}
	}
	return events
}

// common returns the length of the common prefix of two logs.
func (f *family) common(a, b int) (n uint64) {
	for i, e := range f.logs[a] {
		if i == len(f.logs[b]) || f.logs[b][i].ID != e.ID {
			break
		}
		n++
	}
	return n
}

// A log's ancestors are the logs from which it was restored, directly or not. They include its source and every log named in its
// events, and each shares its events exactly up to the reported position.
func TestAncestors(t *testing.T) {
	chains := 0
	rapid.Check(t, func(t *rapid.T) {
		f := &family{logs: [][]Event{nil}, names: map[string]int{"log-0": 0}}
		f.add(0, TypeLogCreated, LogCreated{LogID: "log-0"})
		father := map[int]int{}
		for range rapid.IntRange(0, 8).Draw(t, "restores") {
			for range rapid.IntRange(0, 5).Draw(t, "events") {
				f.add(rapid.IntRange(0, len(f.logs)-1).Draw(t, "to"), "T", nil)
			}
			from := rapid.IntRange(0, len(f.logs)-1).Draw(t, "from")
			position := rapid.IntRange(1, len(f.logs[from])).Draw(t, "position")
			made := len(f.logs)
			name := fmt.Sprint("log-", made)
			f.names[name], father[made] = made, from
			f.logs = append(f.logs, slices.Clone(f.logs[from][:position]))
			f.add(made, TypeLogRestored, LogRestored{LogID: name, From: fmt.Sprint("log-", from), Position: uint64(position)})
		}
		for log := range f.logs {
			got, err := Ancestors(f.own(log))
			if err != nil {
				t.Fatal(err)
			}
			for i, a := range got {
				if want := f.common(log, f.names[a.Log]); a.Position != want {
					t.Fatalf("log %d and %s are one up to %d, not %d: %+v", log, a.Log, want, a.Position, got)
				}
				if i > 0 && (f.names[got[i-1].Log] >= f.names[a.Log] || got[i-1].Position > a.Position) {
					t.Fatalf("log %d: %+v are not oldest first", log, got)
				}
			}
			if from, ok := father[log]; ok && (len(got) == 0 || got[len(got)-1].Log != fmt.Sprint("log-", from)) {
				t.Fatalf("log %d is from log %d, its ancestors are %+v", log, from, got)
			}
			if len(got) > 2 {
				chains++
			}
			for other := range f.logs {
				others, err := Ancestors(f.own(other))
				if err != nil {
					t.Fatal(err)
				}
				name, named := fmt.Sprint("log-", log), fmt.Sprint("log-", other)
				common := History{name, got}.Common(History{named, others})
				if want := f.common(log, other); log != other && common != want || log == other && common != math.MaxUint64 {
					t.Fatalf("logs %d and %d are one up to %d, not %d", log, other, want, common)
				}
			}
		}
	})
	if chains == 0 {
		t.Error("no chain of restores was tried")
	}
}

// A log that was recovered from one surviving node may contain events that the old cluster never committed. Its shared prefix
// with the old log can therefore end well before the recovery event.
func TestAncestors_Recovered(t *testing.T) {
	f := &family{logs: [][]Event{nil}}
	f.add(0, TypeLogCreated, LogCreated{LogID: "a"})
	f.add(0, "T", nil)
	f.add(0, "T", nil)
	f.add(0, TypeLogRestored, LogRestored{LogID: "b", From: "a", Position: 3})
	f.add(0, TypeLogRestored, LogRestored{LogID: "c", From: "b", Position: 2})
	got, err := Ancestors(f.own(0))
	if want := []Ancestor{{"a", 2}, {"b", 2}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	f.logs[0][3].Data = []byte("{")
	if _, err := Ancestors(f.own(0)); err == nil {
		t.Error("a broken event: no error")
	}
}
