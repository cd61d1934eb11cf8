package drill

import (
	"slices"
	"testing"
	"time"

	"cairn/jepsen-lite/history"
)

func TestOutages(t *testing.T) {
	var ops []history.Op
	for second := range time.Duration(60) {
		op := history.Op{Node: "a", Start: second * time.Second, End: (second + 1) * time.Second, Outcome: history.OK}
		ops = append(ops, op)
		if op.Node = "b"; second >= 10 && second < 22 && second != 15 || second == 40 {
			op.Outcome, op.Detail = history.Refused, "down"
		}
		ops = append(ops, op)
	}
	var r Result
	r.addOutages(ops)
	if want := []Outage{{"b", 10, 12, 11, "down"}, {"b", 40, 1, 1, "down"}}; !slices.Equal(r.Outages, want) {
		t.Errorf("got %v, want %v", r.Outages, want)
	}
	if want := "Attempts at b failed for 12.0 s from 0:10 (11 in total)."; !slices.Contains(r.Notes, want) {
		t.Errorf("got %q, want %q", r.Notes, want)
	}
}

func TestChart_NamesTheLastingLeader(t *testing.T) {
	r := Result{Seconds: 120, Leaders: []Leader{{0, "node-1", 1}, {30, "node-2", 2}, {31, "node-3", 3}, {119, "node-1", 4}}}
	var got []string
	for _, l := range r.chart().Leaders {
		got = append(got, l.Text)
	}
	if want := []string{"node-1", "", "node-3", "node-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
