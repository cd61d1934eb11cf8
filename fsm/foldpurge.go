package fsm

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// maxPurgeKeys is the number of changed records above which PurgeRows rewrites all rows.
const maxPurgeKeys = 10_000

// refoldedKeys remembers which records refolds have changed, so that PurgeRows rewrites only their tables. The keys are
// never stored, because they may be personal data.
type refoldedKeys struct {
	mu      sync.Mutex
	erasure map[string]uint64 // by key: position of the newest erasure that changed the record
	unknown uint64            // keys may be missing for the erasures up to this position
	purged  uint64            // PurgeRows has completed up to this position; NoteWiped may follow much later
}

// note must be called before a refold of g stores pairs.
func (r *refoldedKeys) note(g *projection.Generation, pairs []index.Pair) {
	if g.Refolds == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// The earlier states of a row have left deleted index entries, whose keys contain its data and are not among pairs.
	if len(g.Indexes()) > 0 || len(r.erasure)+len(pairs) > maxPurgeKeys {
		r.unknown = max(r.unknown, g.Refolds)
		return
	}
	cursor := fold.KeysOf(g).Cursor()
	for _, p := range pairs {
		if !bytes.Equal(p.Key, cursor) {
			r.erasure[string(p.Key)] = g.Refolds
		}
	}
}

// notePurged records that the removals up to a position need no further purge.
func (r *refoldedKeys) notePurged(through uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.purged = through
	maps.DeleteFunc(r.erasure, func(_ string, erasure uint64) bool { return erasure <= through })
}

// toPurge returns the keys of all records that the removals in the position range (after, through] have changed, except
// those of dropped generations. It returns nil if they are not known, as is always the case for stream deletions.
func (r *refoldedKeys) toPurge(now removed.Removals, after, through uint64) [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	after = max(after, r.purged)
	if now.Deletions.LastRelease() > after {
		return nil
	}
	for part := range now.Erasures.Parts(after) {
		if part.Position <= r.unknown {
			return nil
		}
	}
	// The tables may contain records that a deletion has deleted, which a refold does not see.
	if slices.ContainsFunc(now.Erasures.Between(after, through), now.Deletions.Deleted) {
		return nil
	}
	keys := make([][]byte, 0, len(r.erasure))
	for key := range r.erasure {
		keys = append(keys, []byte(key))
	}
	return keys
}
