package fold

import (
	"bytes"
	"slices"

	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// FindFailure returns the position of the first failure of g after a position that matches, or 0. Unlike Reader.Failures,
// it is not limited to MaxFailures.
func FindFailure(rows Lister, g *projection.Generation, after uint64, matches func(Failure) (bool, error)) (uint64, error) {
	keys := KeysOf(g)
	batchSize := 1 // the first failure often matches
	for from := keys.Failure(after+1, ""); ; batchSize = min(8*batchSize, MaxFailures) {
		pairs, _, _, err := rows.Rows(keys.Prefix(failurePrefix), from, batchSize, nil)
		if err != nil || len(pairs) == 0 {
			return 0, err
		}
		for _, p := range pairs {
			key, reason, err := decodeFailed(p.Value)
			if err != nil {
				return 0, err
			}
			position := positionAfterKind(p.Key)
			if found, err := matches(Failure{position, key, reason}); found || err != nil {
				return position, err
			}
		}
		from = append(slices.Clone(pairs[len(pairs)-1].Key), 0)
	}
}

// AddsFailure reports whether changes include a failure of g.
func AddsFailure(g *projection.Generation, changes []index.Pair) bool {
	prefix := KeysOf(g).Prefix(failurePrefix)
	return slices.ContainsFunc(changes, func(p index.Pair) bool { return len(p.Value) > 0 && bytes.HasPrefix(p.Key, prefix) })
}
