package projection

import (
	"cmp"
	"encoding/binary"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Router finds the rows of an event, and packs what their rules read, so that they can be applied later and on another goroutine.
// It reuses its memory, and is not safe for concurrent use.
type Router struct {
	// Keys has the row key of each part of the event that may change a row. An event without parts has at most one.
	Keys []string

	in      *Input
	payload Payload
	parts   []expr.Value // by index in Keys; empty if the projection has no parts
	count   int          // of all parts, including those without a row
	packed  []byte       // what all parts have in common, followed by each part
	ends    []int        // the offsets at which those pieces end
}

// Route sets r.Keys for an upcast event. It returns the first error from computing a key, which does not affect other parts.
// That error stops the row in Generation.FailureKey.
func (r *Router) Route(g *Generation, e *event.Event) (keyErr error) {
	r.Keys = r.Keys[:0]
	r.parts = r.parts[:0]
	rules := g.rulesOf(e.Type)
	if !rules.folds() && g.Version >= event.ClusterVersionStranded {
		return nil
	}
	if r.in == nil {
		r.in = new(Input)
	}
	r.in.selectFor(g.Projection, e, rules, &rules.keyNeeds, &r.payload)
	for more := true; more; more = r.in.NextPart() {
		key, ok, err := g.Projection.Key(r.in)
		if err != nil {
			keyErr = cmp.Or(keyErr, err)
		}
		if !ok || !rules.folds() {
			continue
		}
		r.Keys = append(r.Keys, key)
		if g.Parted() {
			r.parts = append(r.parts, r.in.part)
			r.count = r.in.count
		}
	}
	return keyErr
}

const (
	// maxPacked limits the size of one packed input.
	maxPacked = 64 << 10
	// maxCopies limits the size of all packed inputs of a large event, as a multiple of its data.
	maxCopies = 8
	// stepBytes is about the most memory that one step of an evaluation adds to its result.
	stepBytes = 64
)

// Pack prepares AppendPacked for the routed event. If the inputs would be too large, for example because each of many parts reads
// all data, it returns the event in decoded form instead.
func (r *Router) Pack(p *Projection) *Decoded {
	r.packed = r.in.appendPacked(r.packed[:0], &r.payload)
	common := len(r.packed)
	r.ends = append(r.ends[:0], common)
	limit := maxPacked + maxCopies*r.in.size - common*len(r.parts)
	fits := common <= maxPacked
	for i := 0; i < len(r.parts) && fits; i++ {
		maxEnd := min(limit, len(r.packed)+maxPacked-common)
		r.packed = binary.AppendUvarint(r.packed, uint64(r.count))
		r.packed = r.parts[i].AppendPacked(r.packed, maxEnd)
		r.ends = append(r.ends, len(r.packed))
		fits = len(r.packed) <= maxEnd
	}
	if fits {
		return nil
	}
	d := &Decoded{parts: slices.Clone(r.parts), Size: maxPacked + maxCopies*r.in.size + stepBytes*r.in.steps}
	d.in.Unpack(p, string(r.packed[:common]))
	d.in.count = r.count
	r.in = nil // a part may contain the event, whose memory belongs to the Input
	return d
}

// AppendPacked appends the input for the row r.Keys[i].
func (r *Router) AppendPacked(dst []byte, i int) []byte {
	dst = append(dst, r.packed[:r.ends[0]]...)
	if len(r.parts) == 0 {
		return dst
	}
	return append(dst, r.packed[r.ends[i]:r.ends[i+1]]...)
}

// Decoded holds the inputs of an event that is too large to pack. It is safe for concurrent use.
type Decoded struct {
	Size  int // estimated memory in bytes
	in    Input
	parts []expr.Value
}

// Input returns the input for the row that was Router.Keys[i]. It is usable only for Advance.
func (d *Decoded) Input(i int) *Input {
	in := d.in // the copy shares the values, which no evaluation changes
	if len(d.parts) > 0 {
		in.part = d.parts[i]
	}
	return &in
}
