package check

import (
	"fmt"
	"slices"
	"sort"

	"cairn/jepsen-lite/history"
)

// span returns the lower and upper bounds of the log's head during an operation.
func (v *evidence) span(op *history.Op) (from, to uint64) {
	from = v.least(op)
	return from, max(from, v.most(op.End))
}

// misreadState returns what is wrong with the response to a read of rows, or "". The projection may have been replaced
// or deleted concurrently, so the response may match any generation that was live during the read.
func (v *evidence) misreadState(op *history.Op) string {
	s := op.State
	from, to := v.span(op)
	if s.Missing && v.defined().was(s.Projection, from, to, missing) {
		return ""
	}
	if s.Missing && s.Past() && s.Projection == rowsOfStreams && v.hasDeleted(to) {
		return "" // the row history of deleted streams is eventually discarded
	}
	if s.Missing && s.Key == "" {
		return fmt.Sprintf("the projection was reported missing, but it existed from position %d to %d", from, to)
	}
	candidates := v.defined().inForce(s.Projection, from, to)
	if s.Generation > 0 {
		candidates = slices.DeleteFunc(candidates, func(g *generation) bool { return g.ID != s.Generation })
	}
	fault := fmt.Sprintf("no matching generation (%d) was live from position %d to %d", s.Generation, from, to)
	for _, candidate := range candidates {
		for _, g := range v.shownWithin(candidate, max(from, s.AsOf), to) {
			if s.History {
				fault = g.mishistory(s, from, to)
			} else {
				fault = v.misrows(g, s, from, to)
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
func (v *evidence) misrows(g *generation, s *history.StateRead, from, to uint64) string {
	position, fault := v.moment(s, from)
	switch {
	case fault != "":
		return fault
	case position > to:
		return fmt.Sprintf("it is as of position %d, though only %d events had been sent", position, to)
	case s.Key == "":
		fault = differ(s.Rows, v.list(g, s.Prefix, s.Limit, position, from), position)
		for known := from + 1; fault != "" && s.Past() && known <= to; known++ {
			if v.deletedBy[known] != nil { // this deletion may have preceded the read
				fault = differ(s.Rows, v.list(g, s.Prefix, s.Limit, position, known), position)
			}
		}
		return fault
	}
	var want []history.Row
	if row, ok := g.row(s.Key, position); ok {
		want = append(want, row)
	}
	return differ(s.Rows, want, position)
}

// moment returns the position that the rows in a response must reflect, given that the log had reached from. An empty
// response carries no position, so the row must then be missing as of from and all earlier positions.
func (v *evidence) moment(s *history.StateRead, from uint64) (position uint64, fault string) {
	noRows := len(s.Rows) == 0
	switch {
	case s.AtPosition > 0:
		return s.AtPosition, ""
	case s.AtVersion > 0:
		places := v.byStream[s.Key]
		if s.AtVersion > uint64(len(places)) {
			if noRows {
				return 0, ""
			}
			return 0, fmt.Sprintf("stream %q never reached version %d", s.Key, s.AtVersion)
		}
		position = uint64(places[s.AtVersion-1]) + 1
		if noRows && position > from {
			return 0, "" // the version may not have existed yet
		}
		return position, ""
	case s.AtTime > 0:
		end := uint64(sort.Search(len(v.log), func(i int) bool { return v.log[i].Time > s.AtTime }))
		switch {
		case noRows:
			return min(end, from), ""
		case s.Key != "" && !s.Final && end < from:
			return 0, fmt.Sprintf("the response is not marked final for a time that ended with position %d, though position %d was in an earlier response", end, from)
		case s.Final || s.AsOf >= end:
			return end, ""
		}
	case s.AsOf == 0:
		return from, ""
	}

	if s.AsOf < from {
		return 0, fmt.Sprintf("it is as of position %d, though position %d was requested or in an earlier response", s.AsOf, from)
	}
	return s.AsOf, ""
}

// mishistory returns how a row history in a response differs from that of g, or "". The history must be complete up to
// from and up to the response's own position.
func (g *generation) mishistory(s *history.StateRead, from, to uint64) string {
	if s.AsOf > 0 {
		if s.AsOf < from {
			return fmt.Sprintf("it is as of position %d, though position %d was requested or in an earlier response", s.AsOf, from)
		}
		if s.AsOf > to {
			return fmt.Sprintf("it is as of position %d, though only %d events had been sent", s.AsOf, to)
		}
		from = s.AsOf
		if !s.Missing {
			to = s.AsOf
		}
	}
	var want []rowState // states after the requested position
	for _, state := range g.rows[s.Key] {
		// position and last differ if a fold error stopped the row.
		if state.position == state.last && (state.position > s.After || s.Missing) {
			want = append(want, state)
		}
	}

	for i, got := range s.Rows {
		switch {
		case i == len(want):
			return fmt.Sprintf("the history of row %q has position %d, which did not change it", s.Key, got.Position)
		case got.Position != want[i].position || got.State != string(want[i].state):
			return fmt.Sprintf("the history of row %q has %s at position %d, but next came %s at %d", s.Key, got.State, got.Position, want[i].state, want[i].position)
		case got.Position > to:
			return fmt.Sprintf("the history of row %q has position %d, though the visible log ended at position %d", s.Key, got.Position, to)
		}
	}

	n := len(s.Rows)
	if n < len(want) && n < s.Limit && want[n].position <= from {
		return fmt.Sprintf("the history of row %q ends before position %d, though it must be complete up to position %d", s.Key, want[n].position, from)
	}
	return ""
}
