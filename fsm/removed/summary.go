package removed

import (
	"maps"
	"slices"

	"cairn/internal/positions"
)

// A summary is encoded like a checkpoint, with another header. Its lists are: the scalar fields; the keys and the values of
// Refolds; for each erasure event its scalar fields, the bytes of its ID and the events that it erased first; and the result of
// positions.Pack.
const summaryHeader = "cairnsum\x01"

// Summary replaces system events that a starting node would otherwise have to read. Its zero value replaces none.
type Summary struct {
	Position   uint64         // the last event that the summary covers
	Erasures   *Erasures      // as of Position
	Superseded *positions.Set // the system events that need not be read
	// Refolds holds the projection.Generation.Refolds of the definitions that follow superseded events, by their positions.
	Refolds map[uint64]uint64
}

// Encode returns the stored form of s.
func (s *Summary) Encode(logID string) []byte {
	erasures := s.Erasures
	if erasures == nil {
		erasures = &Erasures{}
	}
	parts := slices.Collect(erasures.Parts(0))
	definitions := slices.Sorted(maps.Keys(s.Refolds))
	refolds := make([]uint64, len(definitions))
	for i, position := range definitions {
		refolds[i] = s.Refolds[position]
	}

	scalars := []uint64{s.Position, erasures.released, erasures.releasedAt, erasures.releasedBefore, uint64(len(parts))}
	lists := [][]uint64{scalars, definitions, refolds}
	for _, part := range parts {
		id := make([]uint64, len(part.ID))
		for i := range id {
			id[i] = uint64(part.ID[i])
		}
		lists = append(lists, []uint64{part.Position, uint64(part.Time), uint64(part.Events)}, id, part.erased)
	}
	lists = append(lists, positions.Pack([]*positions.Set{s.Superseded, erasures.events, erasures.neverHad})...)
	return encodeLists(summaryHeader+logID, lists)
}

// DecodeSummary decodes the result of Encode. It returns the zero value if b is corrupt, has another version or belongs to
// another log.
func DecodeSummary(b []byte, logID string) Summary {
	r, ok := openLists(b, summaryHeader+logID)
	if !ok || logID == "" {
		return Summary{}
	}
	scalars := r.list()
	s := Summary{Position: scalars[0], Refolds: map[uint64]uint64{}}
	erasures := &Erasures{released: scalars[1], releasedAt: scalars[2], releasedBefore: scalars[3]}
	definitions := r.list()
	for i, erasure := range r.list() {
		s.Refolds[definitions[i]] = erasure
	}

	parts := make([]ErasedPart, scalars[4])
	for i := range parts {
		fields := r.list()
		var id []byte
		for _, c := range r.list() {
			id = append(id, byte(c))
		}
		parts[i] = ErasedPart{ID: string(id), Position: fields[0], Time: int64(fields[1]), Events: int(fields[2]), erased: r.list()}
		erasures.marks = withMarks(erasures.marks, parts[i].erased, parts[i].Position)
	}
	erasures.parts = slices.Collect(slices.Chunk(parts, partsTogether))

	sets := r.sets()
	s.Superseded = sets[0]
	erasures.events = sets[1]
	erasures.neverHad = sets[2]
	if len(parts) > 0 || erasures.releasedAt > 0 {
		s.Erasures = erasures
	}
	return s
}
