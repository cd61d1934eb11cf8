package trial

import (
	"crypto/sha256"
	"slices"
	"sync"

	"cairn/client/api"
	"cairn/fsm"
	"cairn/fsm/projection/schema"
)

// Samples remembers that definitions have passed a dry run over the oldest events of a long log. A deployment tries each
// definition while it plans, simulates and submits it, and those events do not change in between. The newest events are tested
// every time. The zero value is ready to use.
type Samples struct {
	mu     sync.Mutex
	passed map[sampleKey]sample
}

const maxSamples = 256

// sampleKey holds everything on which the dry run of the oldest events depends.
type sampleKey struct {
	log                 string
	definition          [sha256.Size]byte
	engine              int
	version             uint32
	schemas             *schema.Registry
	live                uint64 // the generation from which the definition inherits
	erasures, deletions uint64 // positions of the newest ones
	unseenThrough       uint64
	seesDeleted         bool
}

// sample is the result of a dry run without failures. It has no event data, so erasures need not reach it.
type sample struct {
	reached    uint64
	tried      int
	refused    []api.RefusedEvent
	sawDeleted bool
}

func (t *trial) sampleKey(v *fsm.View) sampleKey {
	key := sampleKey{
		log:           v.LogID(),
		definition:    sha256.Sum256(t.gen.Definition().Canonical()),
		engine:        t.gen.Engine,
		version:       t.gen.Version,
		schemas:       t.catalog.Coming(),
		erasures:      v.Erasures.NewestPosition(),
		deletions:     v.Deletions.NewestPosition(),
		unseenThrough: t.gen.UnseenThrough,
		seesDeleted:   t.seesDeleted,
	}
	if live, _ := t.catalog.Find(t.gen.Name); live != nil {
		key.live = live.ID
	}
	return key
}

// remember records that t has used up its time or memory at position reached. s may be nil.
func (s *Samples) remember(key sampleKey, t *trial, reached uint64) {
	if s == nil || len(t.Stops) > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.passed == nil || len(s.passed) >= maxSamples {
		s.passed = map[sampleKey]sample{}
	}
	newestRefused := t.Refused[max(0, len(t.Refused)-ShownFailures):]
	s.passed[key] = sample{reached, t.Tried, slices.Clone(newestRefused), t.sawDeleted}
}

// recall gives a new dry run the findings of an earlier one, but not its rows. s may be nil.
func (s *Samples) recall(key sampleKey, t *trial) (reached uint64, ok bool) {
	if s == nil {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	earlier, ok := s.passed[key]
	if ok {
		t.Tried = earlier.tried
		t.Refused = slices.Clone(earlier.refused)
		t.sawDeleted = earlier.sawDeleted
	}
	return earlier.reached, ok
}
