package removed

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"cairn/internal/positions"
)

// A checkpoint is encoded as lists of numbers. Each list is its length followed by its elements, all as uvarints.
//
//	┌────────────┬──────────────┬────────┬───────┬───────────────────────────────────────┐
//	│ "cairndel" │ version byte │ log ID │ lists │ CRC-32 of all the rest, little-endian │
//	└────────────┴──────────────┴────────┴───────┴───────────────────────────────────────┘
//
// The lists are, in this order:
//
//  1. The scalar fields.
//  2. The table of the newest deletion for each hash of a stream name.
//  3. One list for each layer of the Bloom filter of stream names.
//  4. For the current and then the previous list of recent deletions: their positions, and then the events of each.
//  5. The keys of SkippedByProjections.
//  6. The sets of positions, as returned by positions.Pack. They end with the copies in timers if there are any, which
//     requires event.ClusterVersionTimeouts.
const checkpointHeader = "cairndel\x01"

// Checkpoint is a stored copy of a Deletions, from which a node starts without replaying the deletion events.
type Checkpoint struct {
	*Deletions
	// SkippedByProjections holds earlier sets of deleted events, because each projection skips the events that were deleted
	// before it was defined. The key is the position of the newest deletion at that time.
	SkippedByProjections map[uint64]*positions.Set
}

// Encoder returns a function that encodes c. Only the goroutine that calls With may call Encoder, which copies the mutable
// parts. Any goroutine may call the result, once.
func (c Checkpoint) Encoder(logID string) func() []byte {
	// Later deletions modify the table and the filter's last layer in place, so copy those now. All other parts are
	// immutable.
	latest := make([]uint64, len(c.newestByStream))
	layers := slices.Clone(c.streamFilter.layers)
	for i := range latest {
		latest[i] = c.newestByStream[i].Load()
	}

	if last := len(layers) - 1; last >= 0 { // there may be no layer, because deletions of timers add no names
		layers[last] = slices.Clone(layers[last]) // the other layers are full, and never change
	}
	scalars := []uint64{
		c.newestPosition,
		c.lastPermitPosition,
		c.recent.forgottenPosition,
		uint64(c.recent.currentSize),
		uint64(c.streamFilter.remainingCapacity),
		uint64(len(layers)),
	}
	return func() []byte {
		lists := append([][]uint64{scalars, latest}, layers...)
		for _, d := range [...]*recentDeletion{c.recent.current, c.recent.previous} {
			first := len(lists)
			lists = append(lists, nil) // the loop fills this list with the positions
			for ; d != nil; d = d.older {
				lists = append(lists, d.events)
				lists[first] = append(lists[first], d.position)
			}
		}
		keys := slices.Sorted(maps.Keys(c.SkippedByProjections))
		sets := []*positions.Set{c.deletedEvents, c.streamEnds, c.deletionEvents, c.permitEvents, c.permittedDeletions, c.wipeablePayloads}
		for _, key := range keys {
			sets = append(sets, c.SkippedByProjections[key])
		}
		if c.timerCopies != nil {
			sets = append(sets, c.timerCopies)
		}
		lists = append(lists, keys)
		lists = append(lists, positions.Pack(sets)...)
		return encodeLists(checkpointHeader+logID, lists)
	}
}

func encodeLists(header string, lists [][]uint64) []byte {
	b := []byte(header)
	for _, list := range lists {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, n := range list {
			b = binary.AppendUvarint(b, n)
		}
	}
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// openLists reverses encodeLists. ok is false if b is corrupt or has another header.
func openLists(b []byte, header string) (r listReader, ok bool) {
	end := len(b) - crc32.Size
	body, ok := bytes.CutPrefix(b[:max(end, 0)], []byte(header))
	return body, ok && crc32.ChecksumIEEE(b[:end]) == binary.LittleEndian.Uint32(b[end:])
}

// DecodeCheckpoint decodes the result of Encoder. It returns the zero value if b is corrupt, has another version or belongs
// to another log.
func DecodeCheckpoint(b []byte, logID string) Checkpoint {
	r, ok := openLists(b, checkpointHeader+logID)
	if !ok || logID == "" {
		return Checkpoint{}
	}

	scalars := r.nextList()
	s := &Deletions{
		newestPosition:     scalars[0],
		lastPermitPosition: scalars[1],
		recent:             recentDeletions{forgottenPosition: scalars[2], currentSize: int(scalars[3])},
		streamFilter:       &nameFilter{remainingCapacity: int(scalars[4])},
		newestByStream:     new(positionByNameHash),
	}

	for i, position := range r.nextList() {
		s.newestByStream[i].Store(position)
	}
	layerCount := scalars[5]
	for range layerCount {
		s.streamFilter.layers = append(s.streamFilter.layers, r.nextList())
	}

	// Rebuild both linked lists. link points to the pointer that receives the next element.
	for _, link := range [...]**recentDeletion{&s.recent.current, &s.recent.previous} {
		for _, position := range r.nextList() {
			*link = &recentDeletion{position: position, events: r.nextList()}
			link = &(*link).older
		}
	}

	keys := r.nextList()
	c := Checkpoint{s, map[uint64]*positions.Set{}}
	sets := r.remainingSets()
	s.deletedEvents = sets[0]
	s.streamEnds = sets[1]
	s.deletionEvents = sets[2]
	s.permitEvents = sets[3]
	s.permittedDeletions = sets[4]
	s.wipeablePayloads = sets[5]

	const fixedSets = 6 // the sets above; those of SkippedByProjections and the optional copies follow
	for i, key := range keys {
		c.SkippedByProjections[key] = sets[fixedSets+i]
	}
	if rest := sets[fixedSets+len(keys):]; len(rest) > 0 {
		s.timerCopies = rest[0]
	}
	return c
}

// listReader holds the remaining lists of a checkpoint whose checksum has been verified.
type listReader []byte

func (r *listReader) nextList() []uint64 {
	count, offset := binary.Uvarint(*r)
	list := make([]uint64, count)
	for i := range list {
		n, size := binary.Uvarint((*r)[offset:])
		list[i] = n
		offset += size
	}
	*r = (*r)[offset:]
	return list
}

// remainingSets returns the sets that positions.Pack has made the remaining lists of.
func (r *listReader) remainingSets() []*positions.Set {
	var packed [][]uint64
	for len(*r) > 0 {
		packed = append(packed, r.nextList())
	}
	return positions.Unpack(packed)
}
