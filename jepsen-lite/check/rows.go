package check

import (
	"encoding/json"
	"fmt"
	"math"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/jepsen-lite/history"
)

var rows = checker{
	"rows",
	"The rows of every projection match a replay of the final log: on all nodes at the end, in every response, and as of earlier positions. Reads reflect all previously acknowledged appends.",
	checkRows,
}

func checkRows(v *evidence, _ Options, verdict *Verdict) {
	d := v.defined()
	for _, fault := range d.faults {
		verdict.problem("%s", fault)
	}

	var reads, past, histories int
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		switch {
		case op.State != nil && op.Outcome == history.OK:
			reads++
			if op.State.Past() {
				past++
			}
			if op.State.History {
				histories++
			}
			fault := v.misreadState(op)
			if fault != "" {
				verdict.problem("%s of projection %s: %s", opName(op), op.State.Projection, fault)
			}
		case op.State != nil && op.Code == codeBuilding:
			from, to := v.span(op)
			if !d.was(op.State.Projection, from, to, notLive) {
				verdict.problem("%s got the response that projection %s is being built, but it was live from position %d to %d", opName(op), op.State.Projection, from, to)
			}
		case op.Define != nil && op.Define.Projection != "" && op.Outcome == history.OK:
			fault := v.misdefined(op)
			if fault != "" {
				verdict.problem("%s %s, but %s", opName(op), defineName(op.Define), fault)
			}
		}
	}

	tables, rowCount := v.checkTables(verdict)
	verdict.Detail = fmt.Sprintf("%s, %s of the past, %s of histories; %s with %s; %s active during the run",
		count(reads, "read"), comma(past), comma(histories), count(tables, "table"), count(rowCount, "row"), count(len(d.generations), "generation"))
}

func defineName(d *history.Define) string {
	if d.Deleted {
		return "deleted projection " + d.Projection
	}
	return fmt.Sprintf("defined projection %s as generation %d", d.Projection, d.Generation)
}

// codeBuilding is the problem code for a projection whose rows are not built yet.
const codeBuilding = "projection-building"

// checkTables compares each node's final rows with a replay of the log.
func (v *evidence) checkTables(verdict *Verdict) (tables, rowCount int) {
	d := v.defined()
	for i := range v.h.Nodes {
		node := &v.h.Nodes[i]
		hasCurrentRows := map[string]bool{}
		for j := range node.Tables {
			table := &node.Tables[j]
			tables++
			rowCount += len(table.Rows)
			if !table.Past {
				hasCurrentRows[table.Projection] = true
			}
			fault := v.mismatch(table)
			if fault != "" {
				verdict.problem("projection %s on %s: %s", table.Projection, node.Name, fault)
			}
		}
		for _, g := range d.generations {
			if g.until == math.MaxUint64 && !hasCurrentRows[g.Name] && len(node.Events) > 0 {
				verdict.problem("the rows of projection %s on %s could not be read", g.Name, node.Name)
			}
		}
	}
	return tables, rowCount
}

// mismatch returns how a table differs from a replay of the log, or "".
func (v *evidence) mismatch(t *history.Table) string {
	end := uint64(len(v.log))
	live := v.defined().inForce(t.Projection, end, end)
	if len(live) == 0 {
		return "no generation is live"
	}
	position := t.AtPosition
	if position == 0 {
		position = end // without rows the response has no position
	}
	switch {
	case len(t.Rows) > 0 && t.Generation != live[0].ID:
		return fmt.Sprintf("rows are of generation %d, but the live generation is %d", t.Generation, live[0].ID)
	case position > end, !t.Past && position < end:
		return fmt.Sprintf("rows are as of position %d, the final log ends at %d", position, end)
	}
	visible := v.shown(live[0], end)
	want := v.list(visible, "" /* prefix */, 0 /* limit */, position, end)
	return differ(t.Rows, want, position)
}

// differ describes the first difference between got and want, or returns "".
func differ(got, want []history.Row, position uint64) string {
	for i := range want {
		if i >= len(got) || got[i].Key > want[i].Key {
			return fmt.Sprintf("row %q is missing as of position %d", want[i].Key, position)
		}
		if got[i] != want[i] {
			return fmt.Sprintf("as of position %d row %q is %s, but folding the log gives %s", position, got[i].Key, rowName(got[i]), rowName(want[i]))
		}
	}
	if len(got) > len(want) {
		return fmt.Sprintf("row %q exists as of position %d, though no event created it", got[len(want)].Key, position)
	}
	return ""
}

func rowName(r history.Row) string {
	text := fmt.Sprintf("%s %s after %s, the last at %d", r.Key, r.State, count(int(min(r.Events, math.MaxInt32)), "event"), r.Position)
	if r.Failed > 0 {
		text += fmt.Sprintf(", stopped at %d", r.Failed)
	}
	return text
}

// misdefined returns how the final log differs from an acknowledged definition, or "".
func (v *evidence) misdefined(op *history.Op) string {
	if op.Define.Deleted {
		from, to := v.span(op)
		if !v.defined().was(op.Define.Projection, from, to, missing) {
			return fmt.Sprintf("it existed from position %d to %d", from, to)
		}
		return ""
	}

	position := op.Define.Generation
	if position == 0 || position > uint64(len(v.log)) {
		return fmt.Sprintf("the final log ends at position %d", len(v.log))
	}
	e := &v.log[position-1]
	var body event.ProjectionDefined
	if e.Stream != event.StreamProjections || e.Type != event.TypeProjectionDefined || json.Unmarshal(e.Data, &body) != nil {
		return "no definition is stored at that position"
	}

	got, err := projection.ParseDefinition(body.Name, body.Definition)
	if err != nil {
		return "the stored definition is invalid: " + err.Error()
	}
	want, err := projection.ParseDefinition(op.Define.Projection, op.Define.Body)
	if err != nil || string(got.Canonical()) != string(want.Canonical()) {
		return "a different definition is stored at that position"
	}
	return ""
}
