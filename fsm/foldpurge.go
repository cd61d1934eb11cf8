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
	mu                 sync.Mutex
	erasureByKey       map[string]uint64 // by key: position of the newest erasure that changed the record
	incompletePosition uint64            // keys may be missing for the erasures up to this position
	purgedPosition     uint64            // PurgeRows has completed up to this position; RecordWiped may follow much later
}

// note must be called before a refold of g stores pairs.
func (r *refoldedKeys) note(g *projection.Generation, pairs []index.Pair) {
	if g.Refolds == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// The earlier states of a row have left deleted index entries, whose keys contain its data and are not among pairs.
	if len(g.Indexes()) > 0 || len(r.erasureByKey)+len(pairs) > maxPurgeKeys {
		r.incompletePosition = max(r.incompletePosition, g.Refolds)
		return
	}
	cursor := fold.KeysOf(g).Cursor()
	for _, p := range pairs {
		if !bytes.Equal(p.Key, cursor) {
			r.erasureByKey[string(p.Key)] = g.Refolds
		}
	}
}

// notePurged records that the removals up to a position need no further purge.
func (r *refoldedKeys) notePurged(through uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.purgedPosition = through
	maps.DeleteFunc(r.erasureByKey, func(_ string, erasure uint64) bool { return erasure <= through })
}

// keysToPurge returns the keys of all records that the removals in the position range (after, through] have changed, except
// those of dropped generations. It returns nil if they are not known, as is always the case for stream deletions.
func (r *refoldedKeys) keysToPurge(now removed.Removals, after, through uint64) [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	after = max(after, r.purgedPosition)
	if now.Deletions.LastPermitPosition() > after {
		return nil
	}
	for part := range now.Erasures.PartsAfter(after) {
		if part.Position <= r.incompletePosition {
			return nil
		}
	}
	// The tables may contain records that a deletion has deleted, which a refold does not see.
	if slices.ContainsFunc(now.Erasures.PositionsBetween(after, through), now.Deletions.Deleted) {
		return nil
	}
	keys := make([][]byte, 0, len(r.erasureByKey))
	for key := range r.erasureByKey {
		keys = append(keys, []byte(key))
	}
	return keys
}
