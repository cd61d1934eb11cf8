package process_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
)

// historyOf returns a world whose log has one event for each line, at positions from 1. A line is "TYPE ID CAUSE DATA", where "-" is no
// cause. Events of the type Noted lack the workflow's tag.
func historyOf(t *testing.T, lines ...string) *world {
	w := newWorld(t, nil)
	w.group.StartType = "Placed"
	w.Log = nil
	for i, line := range lines {
		parts := append(strings.Fields(line), "-", "-", "{}")
		e := event.Event{Position: uint64(i + 1), Stream: fmt.Sprint("s", i), Type: parts[0], ID: parts[1], Tags: []string{tag}}
		e.CausationID = strings.TrimPrefix(parts[2], "-")
		e.Data = []byte(parts[3])
		switch e.Type {
		case "Noted":
			e.Tags = nil
		case "fulfil.Woken", "fulfil.Ignored":
			e.Stream = "fulfil"
		case "fulfil.Begun", "fulfil.Waited", "fulfil.Ended":
			e.Stream = "fulfil-7"
		}
		w.Log = append(w.Log, e)
	}
	return w
}

func TestOrigins_VerifiesPosition(t *testing.T) {
	for name, c := range map[string]struct {
		log  []string
		want []uint64
	}{
		"valid":                   {[]string{"Placed a", "Placed a", `fulfil.Begun b a {"after":2}`}, []uint64{3, 2}},
		"type left the group":     {[]string{"Ordered a", `fulfil.Begun b a {"after":1}`}, []uint64{2, 1}},
		"beyond the log":          {[]string{"Placed a", `fulfil.Begun b a {"after":90}`}, []uint64{2, 1}},
		"unrelated event":         {[]string{"Noted a", "Placed a", `fulfil.Begun b a {"after":1}`}, []uint64{3, 2}},
		"other event of the tag":  {[]string{"Placed x", "Placed a", `fulfil.Begun b a {"after":1}`}, []uint64{3, 2}},
		"ID in several streams":   {[]string{"Paid a", "Placed a", "Placed a", `fulfil.Begun b a {"after":90}`}, []uint64{4, 2}},
		"start was not exported":  {[]string{"Placed x", `fulfil.Begun b a {"after":1}`}, []uint64{2}},
		"no cause, valid":         {[]string{"Placed x", "Placed a", `fulfil.Begun b - {"after":1}`}, []uint64{3, 1}},
		"no cause, one candidate": {[]string{"Noted x", "Placed a", `fulfil.Begun b - {"after":1}`}, []uint64{3, 2}},
		"no cause, ambiguous":     {[]string{"Placed x", "Placed a", `fulfil.Begun b - {"after":90}`}, []uint64{3}},
	} {
		w := historyOf(t, c.log...)
		got, err := w.needs().Origins(t.Context(), &w.group, tag, w.needs())
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: origins = %v, %v, want %v", name, got, err, c.want)
		}
	}
}

func TestIgnored_ImportedHistory(t *testing.T) {
	w := historyOf(t, "Noted n", "Placed a", `fulfil.Begun b a {"after":1}`, "Placed c", `fulfil.Waited w c {"heard":1}`, "Placed d",
		`fulfil.Ignored i d {"start":90}`)
	for position, want := range map[int]bool{2: false, 4: false, 6: true} {
		record, err := w.needs().Ignored(t.Context(), &w.group, &w.Log[position-1], w.needs())
		if got := record != nil; err != nil || got != want {
			t.Errorf("the event at %d is ignored: %v, %v, want %v", position, got, err, want)
		}
	}
	finished, err := w.needs().Finished(t.Context(), &w.group, &w.Log[6])
	if w.must(err); finished.Start != 6 {
		t.Errorf("position of the ignored start = %d, want 6", finished.Start)
	}
}

func TestFinished_ImportedCancellation(t *testing.T) {
	const cancel, failed = `fulfil.Woken c - {"cancel":"no"}`, `fulfil.Ended e a {"failure":"no"}`
	for _, c := range []struct {
		log  []string
		want string
	}{
		{[]string{"Placed a", `fulfil.Begun b a {"after":90}`, cancel, failed}, api.ProcessCancelled},
		{[]string{"Placed a", `fulfil.Begun b a {"after":90}`, `fulfil.Begun r a {"after":90,"state":1}`, cancel, failed}, api.ProcessCancelled},
		{[]string{"Noted n", cancel, "Placed a", `fulfil.Begun b a {"after":1}`, failed}, api.ProcessFailed},
	} {
		w := historyOf(t, c.log...)
		finished, err := w.needs().Finished(t.Context(), &w.group, &w.Log[len(w.Log)-1])
		if w.must(err); finished.Outcome != c.want {
			t.Errorf("%q: outcome = %s, want %s", c.log, finished.Outcome, c.want)
		}
	}
}

// An unfinished workflow would repeat its steps, or consume events again, if it continued from a position of another log.
func TestReport_ParksImportedHistory(t *testing.T) {
	for name, begun := range map[string]string{
		"other event of the tag":       `{"after":1}`,
		"restart beyond the log":       `{"after":90,"state":1}`,
		"restart before its own cause": `{"after":2,"state":1}`,
	} {
		w := newWorld(t, func(p calls) { p.do("Charge", nil) })
		w.must(w.Add(event.Event{Type: "Noted"}, event.Event{Type: "Placed", ID: "a", Tags: []string{tag}}))
		w.must(w.Add(event.Event{Stream: "fulfil-7", Type: "fulfil.Begun", CausationID: "a", Tags: []string{tag}, Data: []byte(begun)}))
		w.work(day)
		if problems := fmt.Sprint(w.Problems()); len(w.effects) > 0 || !strings.Contains(problems, "was imported") {
			t.Errorf("%s: got the effects %v and the problems %s, want a parked workflow", name, w.effects, problems)
		}
	}
}
