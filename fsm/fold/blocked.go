package fold

import (
	"bytes"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// An event whose row key cannot be computed (an unkeyed event) may belong to any row. The guards of a generation with
// such an event therefore reject every append that they check (errUnkeyed). From event.ClusterVersionBlocked on, such a
// generation is blocked from going live. The previous generation stays live until the definition is changed or the
// event is erased.

// BlockedError identifies the event that prevents a projection generation from going live.
type BlockedError struct {
	Position uint64 // position of the first event whose row key cannot be computed
	Reason   string
}

// Error implements error.
func (e *BlockedError) Error() string {
	return fmt.Sprintf("the event at position %d may belong to any row, so the guards would refuse every append: %s", e.Position, e.Reason)
}

// hasUnkeyed reports whether a generation with guards has processed an event whose row key could not be computed.
func hasUnkeyed(rows Source, g *projection.Generation) (bool, error) {
	if !g.Guarding() || g.ByStream() || g.Version < event.ClusterVersionStranded {
		return false, nil
	}
	count, _, err := rows.Row(KeysOf(g).unkeyed())
	return count != nil, err
}

// IsBlocked reports whether next must not replace the live generation (nil if there is none), because it has an event
// whose row key cannot be computed. next is not blocked if live has such an event too: live rejects just as many
// appends, and a schema or an erasure may be waiting for next.
func IsBlocked(rows Source, live, next *projection.Generation) (bool, error) {
	nextHasUnkeyed, err := hasUnkeyed(rows, next)
	if err != nil || !nextHasUnkeyed || live == nil {
		return nextHasUnkeyed, err
	}
	liveHasUnkeyed, err := hasUnkeyed(rows, live)
	return !liveHasUnkeyed, err
}

// Overlay is a Source with changes that are not stored yet. They hide the stored records.
type Overlay struct {
	Source
	Pairs []index.Pair
}

// Row implements Source.
func (o Overlay) Row(key []byte) (value []byte, position uint64, err error) {
	at := slices.IndexFunc(o.Pairs, func(p index.Pair) bool { return bytes.Equal(p.Key, key) })
	if at >= 0 {
		return o.Pairs[at].Value, 0, nil
	}
	return o.Source.Row(key)
}

// Lister lists records in the order of their keys. It is an *index.Index.
type Lister interface {
	Rows(prefix, from []byte, limit int, also []byte) (pairs []index.Pair, alsoValue []byte, position uint64, err error)
}

// FirstUnkeyed describes the first event for which g could not compute a row key.
func FirstUnkeyed(rows Lister, g *projection.Generation) (*BlockedError, error) {
	prefix := KeysOf(g).Prefix(failurePrefix)
	for from := prefix; ; {
		pairs, _, _, err := rows.Rows(prefix, from, MaxFailures, nil)
		if err != nil || len(pairs) == 0 {
			return &BlockedError{Reason: "the event is not known"}, err // the generation's records are being deleted
		}
		for _, p := range pairs {
			key, reason, err := decodeFailed(p.Value)
			if err != nil || key == "" {
				return &BlockedError{positionAfterKind(p.Key), reason}, err
			}
		}
		from = append(slices.Clone(pairs[len(pairs)-1].Key), 0)
	}
}

const (
	// MaxFailures is the number of failures at which counting stops.
	MaxFailures = 1_000
	// maxUnkeyed limits the failures stored per generation for events without a computable row key. A row fails only
	// once, but the number of such events is unbounded.
	maxUnkeyed = 10_000
)

// BoundUnkeyed drops from pairs the failure records without a row key that exceed maxUnkeyed, and adds the updated
// count of such failures. It may modify pairs in place.
func BoundUnkeyed(g *projection.Generation, pairs []index.Pair, store Source) ([]index.Pair, error) {
	keys := KeysOf(g)
	prefix := keys.Prefix(failurePrefix)
	// The value of a failure record begins with the length of the row key.
	isUnkeyed := func(p index.Pair) bool { return bytes.HasPrefix(p.Key, prefix) && len(p.Value) > 0 && p.Value[0] == 0 }
	if !slices.ContainsFunc(pairs, isUnkeyed) {
		return pairs, nil
	}
	count, err := countUnkeyed(g, store)
	if err != nil {
		return nil, err
	}
	pairs = slices.DeleteFunc(pairs, func(p index.Pair) bool {
		if !isUnkeyed(p) {
			return false
		}
		count++
		return count > maxUnkeyed
	})
	return append(pairs, index.Pair{Key: keys.unkeyed(), Value: encodeCursor(min(count, maxUnkeyed))}), nil
}

// withoutUnkeyed adds the updated count to the deletions of failure records without a row key.
func withoutUnkeyed(g *projection.Generation, deleted []index.Pair, store Source) ([]index.Pair, error) {
	n, err := countUnkeyed(g, store)
	count := index.Pair{Key: KeysOf(g).unkeyed()}
	if n > uint64(len(deleted)) {
		count.Value = encodeCursor(n - uint64(len(deleted)))
	}
	return append(deleted, count), err
}

func countUnkeyed(g *projection.Generation, store Source) (uint64, error) {
	value, _, err := store.Row(KeysOf(g).unkeyed())
	if err != nil {
		return 0, err
	}
	return decodeCursor(value)
}
