package check

import (
	"fmt"
	"slices"
	"sort"

	"cairn/jepsen-lite/history"
)

// This file compares a read of rows with the reference model (fold.go). The moment at which a node served the read is
// unknown, so the functions take from and to, the bounds of the log's head during the request. A response is correct if
// some generation (version) of the projection explains it within those bounds.

// span returns the lower and upper bounds of the log's head during an operation.
func (v *evidence) span(op *history.Op) (from, to uint64) {
	from = v.least(op)
	return from, max(from, v.most(op.End))
}

// misreadState returns what is wrong with the response to a read of rows, or "". The projection may have been replaced
// or deleted concurrently, so the response may match any generation that was live during the read.
func (v *evidence) misreadState(op *history.Op) string {
	read := op.State
	from, to := v.span(op)
	if read.Missing && v.defined().was(read.Projection, from, to, missing) {
		return ""
	}
	if read.Missing && read.Past() && read.Projection == rowsOfStreams && v.hasDeleted(to) {
		return "" // the row history of deleted streams is eventually discarded
	}
	if read.Missing && read.Key == "" {
		return fmt.Sprintf("the projection was reported missing, but it existed from position %d to %d", from, to)
	}

	candidates := v.defined().inForce(read.Projection, from, to)
	if read.Generation > 0 {
		candidates = slices.DeleteFunc(candidates, func(g *generation) bool { return g.ID != read.Generation })
	}
	fault := fmt.Sprintf("no matching generation (%d) was live from position %d to %d", read.Generation, from, to)
	for _, candidate := range candidates {
		for _, g := range v.shownWithin(candidate, max(from, read.AsOf), to) {
			if read.History {
				fault = g.mishistory(read, from, to)
			} else {
				fault = v.misrows(g, read, from, to)
			}
			if fault == "" {
				return ""
			}
		}
	}
	return fault
}

// rowsOfStreams is the projection whose rows are removed when their streams are deleted.
const rowsOfStreams = "visit-rows"

// hasDeleted reports whether any event was deleted at or before position by.
func (v *evidence) hasDeleted(by uint64) bool {
	return slices.ContainsFunc(v.deleted, func(at uint64) bool { return 0 < at && at <= by })
}

// misrows returns how the rows in a response differ from those of g at the requested point in time, or "".
func (v *evidence) misrows(g *generation, read *history.StateRead, from, to uint64) string {
	position, fault := v.moment(read, from)
	switch {
	case fault != "":
		return fault
	case position > to:
		return fmt.Sprintf("it is as of position %d, though only %d events had been sent", position, to)
	case read.Key == "":
		fault = differ(read.Rows, v.list(g, read.Prefix, read.Limit, position, from), position)
		for known := from + 1; fault != "" && read.Past() && known <= to; known++ {
			if v.deletedBy[known] != nil { // this deletion may have preceded the read
				fault = differ(read.Rows, v.list(g, read.Prefix, read.Limit, position, known), position)
			}
		}
		return fault
	}
	var want []history.Row
	if row, ok := g.row(read.Key, position); ok {
		want = append(want, row)
	}
	return differ(read.Rows, want, position)
}

// moment returns the position that the rows in a response must reflect, given that the log had reached from. An empty
// response carries no position, so the row must then be missing as of from and all earlier positions.
func (v *evidence) moment(read *history.StateRead, from uint64) (position uint64, fault string) {
	noRows := len(read.Rows) == 0
	switch {
	case read.AtPosition > 0:
		return read.AtPosition, ""
	case read.AtVersion > 0:
		places := v.byStream[read.Key]
		if read.AtVersion > uint64(len(places)) {
			if noRows {
				return 0, ""
			}
			return 0, fmt.Sprintf("stream %q never reached version %d", read.Key, read.AtVersion)
		}
		position = uint64(places[read.AtVersion-1]) + 1
		if noRows && position > from {
			return 0, "" // the version may not have existed yet
		}
		return position, ""
	case read.AtTime > 0:
		end := uint64(sort.Search(len(v.log), func(i int) bool { return v.log[i].Time > read.AtTime }))
		switch {
		case noRows:
			return min(end, from), ""
		case read.Key != "" && !read.Final && end < from:
			return 0, fmt.Sprintf("the response is not marked final for a time that ended with position %d, though position %d was in an earlier response", end, from)
		case read.Final || read.AsOf >= end:
			return end, ""
		}
	case read.AsOf == 0:
		return from, ""
	}

	if read.AsOf < from {
		return 0, fmt.Sprintf("it is as of position %d, though position %d was requested or in an earlier response", read.AsOf, from)
	}
	return read.AsOf, ""
}

// mishistory returns how a row history in a response differs from that of g, or "". The history must be complete up to
// from and up to the response's own position.
func (g *generation) mishistory(read *history.StateRead, from, to uint64) string {
	if read.AsOf > 0 {
		if read.AsOf < from {
			return fmt.Sprintf("it is as of position %d, though position %d was requested or in an earlier response", read.AsOf, from)
		}
		if read.AsOf > to {
			return fmt.Sprintf("it is as of position %d, though only %d events had been sent", read.AsOf, to)
		}
		from = read.AsOf
		if !read.Missing {
			to = read.AsOf
		}
	}

	var want []rowState // states after the requested position
	for _, state := range g.rows[read.Key] {
		// position and last differ if a fold error stopped the row.
		if state.position == state.last && (state.position > read.After || read.Missing) {
			want = append(want, state)
		}
	}

	for i, got := range read.Rows {
		switch {
		case i == len(want):
			return fmt.Sprintf("the history of row %q has position %d, which did not change it", read.Key, got.Position)
		case got.Position != want[i].position || got.State != string(want[i].state):
			return fmt.Sprintf("the history of row %q has %s at position %d, but next came %s at %d", read.Key, got.State, got.Position, want[i].state, want[i].position)
		case got.Position > to:
			return fmt.Sprintf("the history of row %q has position %d, though the visible log ended at position %d", read.Key, got.Position, to)
		}
	}

	n := len(read.Rows)
	if n < len(want) && n < read.Limit && want[n].position <= from {
		return fmt.Sprintf("the history of row %q ends before position %d, though it must be complete up to position %d", read.Key, want[n].position, from)
	}
	return ""
}
