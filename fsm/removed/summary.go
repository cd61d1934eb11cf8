package removed

import (
	"slices"

	"cairn/internal/positions"
)

// A summary is encoded as lists of numbers, like a checkpoint (checkpoint.go), but with another header. The lists are, in
// this order:
//
//  1. The scalar fields.
//  2. The bytes of Catalog.
//  3. For each erasure event: its scalar fields, the bytes of its ID, and the events that it erased first.
//  4. The sets of positions, as returned by positions.Pack.
const summaryHeader = "cairnsum\x02"

// Summary replaces system events that a starting node would otherwise have to read, such as all erasures so far. Its zero
// value replaces none.
type Summary struct {
	Position   uint64         // the last event that the summary covers
	Erasures   *Erasures      // as of Position
	Catalog    []byte         // the projections and schemas as of Position, as saved by package projection
	Superseded *positions.Set // the expiry events that need not be read
}

// Encode returns the stored form of s.
func (s *Summary) Encode(logID string) []byte {
	erasures := s.Erasures
	if erasures == nil {
		erasures = &Erasures{}
	}
	parts := slices.Collect(erasures.PartsAfter(0))
	scalars := []uint64{
		s.Position,
		erasures.permittedPosition,
		erasures.permitPosition,
		erasures.previousPermittedPosition,
		uint64(len(parts)),
	}
	lists := [][]uint64{scalars, bytesAsList(s.Catalog)}
	for _, part := range parts {
		id := bytesAsList([]byte(part.ID))
		lists = append(lists, []uint64{part.Position, uint64(part.Time), uint64(part.EventCount)}, id, part.newlyErased)
	}
	lists = append(lists, positions.Pack([]*positions.Set{s.Superseded, erasures.erasedEvents, erasures.neverStored})...)
	return encodeLists(summaryHeader+logID, lists)
}

// DecodeSummary decodes the result of Encode. It returns the zero value if b is corrupt, has another version or belongs to
// another log.
func DecodeSummary(b []byte, logID string) Summary {
	r, ok := openLists(b, summaryHeader+logID)
	if !ok || logID == "" {
		return Summary{}
	}
	scalars := r.nextList()
	s := Summary{Position: scalars[0], Catalog: listAsBytes(r.nextList())}
	erasures := &Erasures{
		permittedPosition:         scalars[1],
		permitPosition:            scalars[2],
		previousPermittedPosition: scalars[3],
	}

	parts := make([]ErasedPart, scalars[4])
	for i := range parts {
		fields := r.nextList()
		id := listAsBytes(r.nextList())
		parts[i] = ErasedPart{
			ID:          string(id),
			Position:    fields[0],
			Time:        int64(fields[1]),
			EventCount:  int(fields[2]),
			newlyErased: r.nextList(),
		}
		erasures.firstErasures = withRun(erasures.firstErasures, parts[i].newlyErased, parts[i].Position)
	}
	erasures.parts = slices.Collect(slices.Chunk(parts, partsPerChunk))

	sets := r.remainingSets()
	s.Superseded = sets[0]
	erasures.erasedEvents = sets[1]
	erasures.neverStored = sets[2]
	if len(parts) > 0 || erasures.permitPosition > 0 {
		s.Erasures = erasures
	}
	return s
}

func bytesAsList(b []byte) []uint64 {
	list := make([]uint64, len(b))
	for i, c := range b {
		list[i] = uint64(c)
	}
	return list
}

func listAsBytes(list []uint64) []byte {
	b := make([]byte, len(list))
	for i, c := range list {
		b[i] = byte(c)
	}
	return b
}
