package check

import (
	"cmp"
	"fmt"

	"cairn/jepsen-lite/history"
)

var equalNodes = checker{
	"equal nodes",
	"All nodes have the same events at the same positions and identical segment files. No two signed tree heads have the same size and different roots.",
	checkNodes,
}

func checkNodes(v *evidence, _ Options, verdict *Verdict) {
	want := v.node
	names := map[string]bool{}
	for i := range v.h.Nodes {
		got := &v.h.Nodes[i]
		if names[got.Name] {
			verdict.problem("the history has node %s twice", got.Name)
		}
		names[got.Name] = true
		if got == want {
			continue
		}
		if got.LogID != want.LogID {
			verdict.problem("%s has log %s, %s has %s", got.Name, got.LogID, want.Name, want.LogID)
		}
		for j := range want.Events {
			if j >= len(got.Events) {
				verdict.problem("the log of %s ends at position %d, that of %s at %d", got.Name, j, want.Name, len(want.Events))
				break
			}
			if fault := unequal(&got.Events[j], &want.Events[j]); fault != "" {
				verdict.problem("%s and %s differ in %s at position %d: %s and %s", got.Name, want.Name, fault, j+1,
					eventName(&got.Events[j]), eventName(&want.Events[j]))
				break
			}
		}
		segments(got, want, verdict)
	}
	checkSignedHeads(v, verdict)
	verdict.Detail = fmt.Sprintf("%s, each with %s and %s", count(len(v.h.Nodes), "node"), count(len(want.Events), "event"), count(len(want.Segments), "segment"))
}

// checkSignedHeads reports tree heads of the same log and size that have different roots.
func checkSignedHeads(v *evidence, verdict *Verdict) {
	type place struct {
		log  string
		size uint64
	}
	roots := map[place]history.Head{}
	for _, head := range v.h.Heads {
		at := place{head.Log, head.Size}
		if other, ok := roots[at]; ok && other.Root != head.Root {
			verdict.problem("%s and %s have signed different roots of %d events: %s and %s", other.Node, head.Node, head.Size, other.Root, head.Root)
		}
		roots[at] = head
	}
}

// segments reports the differences between the segment files of two nodes.
func segments(got, want *history.Node, verdict *Verdict) {
	if len(got.Segments) != len(want.Segments) {
		verdict.problem("%s has %s, %s has %d", got.Name, count(len(got.Segments), "segment"), want.Name, len(want.Segments))
	}
	for i := range min(len(got.Segments), len(want.Segments)) {
		if g, w := got.Segments[i], want.Segments[i]; g != w {
			verdict.problem("segment %s of %s has %d bytes with sum %s, segment %s of %s has %d with %s",
				g.Name, got.Name, g.Size, g.Sum, w.Name, want.Name, w.Size, w.Sum)
		}
	}
}

// unequal names the first property in which two events differ, or "".
func unequal(a, b *history.Event) string {
	switch {
	case a.Stream != b.Stream:
		return "stream"
	case a.ID != b.ID:
		return "id"
	case a.Position != b.Position:
		return "position"
	case a.Version != b.Version:
		return "version"
	case a.Time != b.Time:
		return "time"
	case a.Schema != b.Schema:
		return cmp.Or(differs(a, b), "schema")
	}
	return differs(a, b)
}

// unlikeGiven returns the first property in which an event that was read differs from the stored one, or "". Unless the
// read was raw, it ignores differences due to upcasting, which the schemas checker covers.
func unlikeGiven(got, stored *history.Event, raw bool) string {
	same := *got
	if got.Erased { // the erasures checker verifies the content
		same.Sum = stored.Sum
	}
	if !raw && (got.Schema != stored.Schema || got.Type != stored.Type) {
		same.Type = stored.Type
		same.Schema = stored.Schema
		same.Sum = stored.Sum
	}
	return unequal(&same, stored)
}
