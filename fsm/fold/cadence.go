package fold

import (
	"bytes"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// A row's cadence is the information that decides when its next snapshot is stored: Row.Kept and Row.Since. No read and no guard
// depends on it, or on the positions of the snapshots.
//
// Release 0.10 counted the size of an extract if that exceeded the size of its event. Its nodes may therefore hold different
// cadences for one row, depending on whether they folded the event before or after its wipe permit. Comparisons must allow for that.

// WithoutCadence returns the parts of a record's value that precede and follow the cadence. ok is false if the whole record depends
// on the cadence, because it is the snapshot of an existing row.
func WithoutCadence(p *index.Pair) (head, tail []byte, ok bool) {
	if len(p.Key) < prefixSize || kindOf(p) != rowPrefix && kindOf(p) != KeptPrefix {
		return p.Value, nil, true
	}
	head, tail = projection.CutCadence(p.Value)
	if kindOf(p) == rowPrefix {
		return head, tail, true
	}
	row, err := projection.DecodeRow(p.Value)
	return head, tail, err != nil || !Exists(&row)
}

// MayHaveOtherCadence reports whether release 0.10 may have folded extracts into the records of g.
func MayHaveOtherCadence(g *projection.Generation, deletions *removed.Deletions) bool {
	return deletions.AnyWipeable() && (g.Version < event.ClusterVersionExtractSizes || g.SharesRecords())
}

// differOnlyInCadence reports whether a different cadence explains two different records. Either may be nil.
func differOnlyInCadence(actual, expected *index.Pair) bool {
	if actual == nil {
		actual, expected = expected, nil
	}
	head, tail, isRequired := WithoutCadence(actual)
	if expected == nil {
		return !isRequired
	}
	wantHead, wantTail, _ := WithoutCadence(expected)
	return bytes.Equal(head, wantHead) && bytes.Equal(tail, wantTail)
}
