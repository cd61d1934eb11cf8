package projection

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Most rules read a few fields of an event. An Input that holds only those gives the same results as a complete one, and is much
// cheaper to build and to store.

// needs describes what some expressions read of an event.
type needs struct {
	members []int    // indexes in expr.EventNames, except those of data and meta
	fields  []string // top-level fields of the data, sorted
	allData bool     // any field may be read
	meta    bool
}

// needsOf ignores programs that are nil.
func needsOf(programs ...*program) (n needs) {
	fields := map[string]bool{}
	for _, p := range programs {
		if p == nil {
			continue
		}
		n.allData = p.AddReads(fields, "event", "data") || n.allData
		n.meta = n.meta || p.ofMeta
		for i, name := range expr.EventNames {
			isPayload := i == expr.EventData || i == expr.EventMeta
			if !isPayload && p.Reads("event", name) && !slices.Contains(n.members, i) {
				n.members = append(n.members, i)
			}
		}
	}
	n.fields = slices.Sorted(maps.Keys(fields))
	return n
}

// Payload remembers where the fields of an event's data are, so that several projections can share one pass over it. It is not
// safe for concurrent use.
type Payload struct {
	skimmer  expr.Skimmer
	of       *event.Event
	position uint64 // a scan reuses one Event for all positions
	isUsable bool
}

// canSelect reports whether p.skimmer can supply the fields of n.
func (p *Payload) canSelect(e *event.Event, n *needs) bool {
	if n.allData || len(n.fields) == 0 || e.ContentType != "" {
		return false
	}
	if p.of != e || p.position != e.Position {
		p.of = e
		p.position = e.Position
		p.isUsable = p.skimmer.Skim(e.Data)
	}
	return p.isUsable
}

// selective is the part of an Input that Select and Unpack add.
type selective struct {
	rules     *rules // those for the event's type
	size      int    // bytes of the texts whose memory the values share
	selection expr.Selection
	payload   Payload
	fields    []byte // scratch space
}

// Select is like Reset without a budget, but decodes only the fields that p reads. Other projections must not use the Input.
func (in *Input) Select(p *Projection, e *event.Event) {
	r := p.rulesOf(e.Type)
	in.payload.of = nil
	in.selectFor(p, e, r, &r.needs, &in.payload)
}

func (in *Input) selectFor(p *Projection, e *event.Event, r *rules, n *needs, payload *Payload) {
	in.begin(e, nil)
	for _, i := range r.needs.members {
		in.members[i] = expr.EventMember(e, i)
	}
	in.members[expr.EventData] = expr.Value{}
	in.nameFor(p)
	in.rules = r
	in.size = len(e.Data) + len(e.Meta)
	if payload.canSelect(e, n) {
		in.fields = payload.skimmer.AppendFields(in.fields[:0], n.fields)
		in.members[expr.EventData], _ = in.selection.Cut(string(in.fields), n.fields)
		in.data = true
	}
}

// Folds reports whether the event of Select or Unpack may change a row.
func (in *Input) Folds() bool { return in.rules.folds() }

// A packed input has what the rules "when" and "ends" read, and never leaves the process:
//
//	2 × number of the rules + history mark │ members │ form of the data │ (fields or data) │ (meta) │ (number of parts, part)
const (
	packedNoData = iota
	packedFields
	packedAllData
)

// appendPacked appends all of a packed input except for its part.
func (in *Input) appendPacked(dst []byte, payload *Payload) []byte {
	e, n := in.event, &in.rules.rowNeeds
	head := 2 * uint64(in.rules.number)
	if e.History {
		head++
	}
	dst = binary.AppendUvarint(dst, head)
	for _, i := range n.members {
		dst = in.members[i].AppendPacked(dst, math.MaxInt)
	}
	switch {
	case payload.canSelect(e, n):
		dst = payload.skimmer.AppendFields(append(dst, packedFields), n.fields)
	case e.ContentType == "" && (n.allData || len(n.fields) > 0):
		dst = expr.AppendText(append(dst, packedAllData), e.Data)
	default:
		dst = append(dst, packedNoData)
	}
	if n.meta {
		dst = expr.AppendText(dst, e.Meta)
	}
	return dst
}

// Unpack sets in to the result of Router.AppendPacked. The Input is then usable only for Advance.
func (in *Input) Unpack(p *Projection, packed string) {
	in.size = len(packed)
	head, rest := expr.CutNumber(packed)
	in.bind(head%2 == 1)
	in.rules = p.code().numbered[head/2]
	n := &in.rules.rowNeeds
	for _, i := range n.members {
		in.members[i], rest = expr.CutPacked(rest)
	}

	in.data, in.meta = true, true
	in.dataErr = nil
	form, rest := expr.CutNumber(rest)
	var text string
	switch form {
	case packedFields:
		in.members[expr.EventData], rest = in.selection.Cut(rest, n.fields)
	case packedAllData:
		text, rest = expr.CutText(rest)
		in.members[expr.EventData], in.dataErr = expr.ParseText(text)
	default:
		in.members[expr.EventData] = expr.Value{}
	}
	if n.meta {
		text, rest = expr.CutText(rest)
		in.members[expr.EventMeta], in.metaErr = expr.ParseMeta([]byte(text))
	}
	if rest != "" {
		count, part := expr.CutNumber(rest)
		in.count = int(count)
		in.part, _ = expr.CutPacked(part)
	}
}
