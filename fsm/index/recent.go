package index

import (
	"hash/maphash"

	"cairn/event"
)

// recentIDs keeps a small Bloom filter of all client-supplied event IDs for each recently created stream. IDs are unique
// only within a stream, so the filter proves that an ID is new without probing every level of Pebble.
//
// Only a stream's first event creates its filter, and the filter is dropped when a newer stream takes the slot. A filter
// that exists is therefore complete. It rules out fewer IDs as the stream grows beyond about 100 events.
type recentIDs struct {
	size  int // number of slots
	seeds [2]maphash.Seed
	slots []recentStream // direct-mapped; nil until the first client-supplied ID
}

type recentStream struct {
	name [2]uint64 // two independent hashes
	bits [recentBits / 64]uint64
}

const (
	recentBits  = 384
	recentBytes = 16 + recentBits/8
	recentShare = 16 // the filters need 1/recentShare of Options.CacheBytes
)

// add must be called for every event.
func (r *recentIDs) add(e *event.Event) {
	if r.slots == nil && r.size > 0 && e.IDChosen && !event.IsSystem(e.Stream) {
		r.seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
		r.slots = make([]recentStream, r.size)
	}
	if r.slots == nil || e.Version != 1 && !e.IDChosen {
		return
	}
	filter, nameHash := r.slot(e.Stream)
	if e.Version == 1 {
		*filter = recentStream{name: nameHash}
	}
	if filter.name == nameHash && e.IDChosen {
		for _, bit := range r.bits(e.ID) {
			filter.bits[bit/64] |= 1 << (bit % 64)
		}
	}
}

// lacks reports whether the stream certainly has no event with the client-supplied ID.
func (r *recentIDs) lacks(stream, id string) bool {
	if r.slots == nil {
		return false
	}
	filter, nameHash := r.slot(stream)
	if filter.name != nameHash {
		return false // the stream has no filter
	}
	for _, bit := range r.bits(id) {
		if filter.bits[bit/64]>>(bit%64)&1 == 0 {
			return true
		}
	}
	return false
}

// slot returns the slot for a stream, which may hold another stream's filter, and the hashes of the stream's name.
func (r *recentIDs) slot(stream string) (*recentStream, [2]uint64) {
	name := [2]uint64{maphash.String(r.seeds[0], stream), maphash.String(r.seeds[1], stream)}
	return &r.slots[name[0]%uint64(len(r.slots))], name
}

// bits hashes the ID's index key, so that the filter and the index agree on which IDs are equal.
func (r *recentIDs) bits(id string) [3]uint64 {
	var near [nearKey]byte
	h := maphash.Bytes(r.seeds[0], idKey(near[:0], id, ""))
	const shift = 64 / 3 // derives three bit numbers from one hash
	return [...]uint64{h % recentBits, (h >> shift) % recentBits, (h >> (2 * shift)) % recentBits}
}
