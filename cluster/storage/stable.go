package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/sleep"
	"cairn/internal/space"
)

// Keys under which Raft keeps its term and vote.
var (
	keyTerm      = []byte("CurrentTerm")
	keyVoteTerm  = []byte("LastVoteTerm")
	keyVoteGiven = []byte("LastVoteCand")
)

// keyVote is the key under which this package stores the vote: its term, u64 little-endian, and the
// address of the candidate.
var keyVote = []byte("Vote")

// From cluster version 9, the term (u64 big-endian) and the vote end with a zero byte, which no address contains, and the
// CRC-32C (u32 little-endian) of the bytes before it. bbolt does not checksum its data.
const sumSize = 1 + 4

// storedTermSize is the size of a term, whether it is stored alone or at the start of a vote.
const storedTermSize = 8

func appendSum(value []byte) []byte {
	terminated := append(bytes.Clone(value), 0)
	return binary.LittleEndian.AppendUint32(terminated, crc32.Checksum(value, castagnoli))
}

// isMiss reports whether err is how a raft.StableStore reports a missing key.
func isMiss(err error) bool { return err != nil && err.Error() == "not found" }

// Stable wraps the raft.StableStore that holds the term and vote. A failed write is fatal.
//
// Raft writes a vote in two steps: first the term, then the candidate. After a crash in between, it would find the new
// term paired with the candidate of an older vote, and would grant that candidate its vote without comparing logs.
// Stable therefore stores both atomically at the second step, which also saves a write per election.
type Stable struct {
	Under      raft.StableStore
	Fatal      failer
	AwaitSpace func() bool // waits for free disk space; see Options.AwaitSpace
	summed     func() bool // reports whether values get a checksum; may be nil
	mark       *acknowledged
	storing    sleep.Mutex // held while the term or vote is written, which may wait for disk space

	reached atomic.Uint64                       // cached lower bound of the stored Raft term
	cast    atomic.Pointer[[]byte]              // cached vote, so that damage to the open file cannot make the node vote twice
	written atomic.Pointer[func(time.Duration)] // called with the latency of each write; may be nil

	mu      sync.Mutex
	pending uint64 // guarded by mu; term of a vote whose candidate is not known yet
}

var _ raft.StableStore = (*Stable)(nil)

// Set writes a value durably.
func (s *Stable) Set(key, value []byte) error {
	if bytes.Equal(key, keyVoteGiven) {
		s.mu.Lock()
		defer s.mu.Unlock()
		vote := binary.LittleEndian.AppendUint64(nil, s.pending)
		vote = append(vote, value...)
		s.cast.Store(&vote) // a failed write is fatal
		return s.store(keyVote, vote, func(p *Progress) { p.VoteTerm = s.pending })
	}
	return s.write(key, func() error { return s.Under.Set(key, value) })
}

// Get returns a value; a miss is an error that reads "not found".
func (s *Stable) Get(key []byte) ([]byte, error) {
	if bytes.Equal(key, keyVoteGiven) {
		_, candidate, err := s.vote()
		return candidate, err
	}
	return s.Under.Get(key)
}

// SetUint64 writes a number durably. The term of a vote is only buffered, and Set writes it together with the
// candidate.
func (s *Stable) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, keyVoteTerm) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pending = value
		return s.Fatal.Check()
	}
	if bytes.Equal(key, keyTerm) {
		value = max(value, s.reached.Load()) // Raft does not know that reach has raised the term
		return s.store(key, binary.BigEndian.AppendUint64(nil, value), func(p *Progress) { p.Term = max(p.Term, value) })
	}
	return s.write(key, func() error { return s.Under.SetUint64(key, value) })
}

// GetUint64 returns a number; a miss is an error that reads "not found".
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	if bytes.Equal(key, keyVoteTerm) {
		term, _, err := s.vote()
		return term, err
	}
	if bytes.Equal(key, keyTerm) {
		term, _, err := s.readTerm()
		return term, err
	}
	return s.Under.GetUint64(key)
}

// reach raises the stored Raft term to at least term, before an entry or snapshot of that term is stored. A deposed
// leader can send, under its own term, entries created by a later leader. Raft accepts them, but the next startup check
// would find data newer than the stored term and report data loss. Raising the term is always safe.
func (s *Stable) reach(term uint64) error {
	if term <= s.reached.Load() {
		return nil
	}
	known, err := s.term()
	if err != nil {
		return err
	}
	if known < term {
		if err := s.SetUint64(keyTerm, term); err != nil {
			return err
		}
	}
	s.reached.Store(term)
	return nil
}

// term returns Raft's term, 0 if there is none.
func (s *Stable) term() (uint64, error) {
	term, err := s.GetUint64(keyTerm)
	if err != nil && !isMiss(err) {
		return 0, fmt.Errorf("read Raft's term: %w", err)
	}
	return term, nil
}

func (s *Stable) readTerm() (term uint64, summed bool, err error) {
	value, summed, err := s.load(keyTerm)
	if isMiss(err) { // some stores keep numbers apart from other values
		term, err = s.Under.GetUint64(keyTerm)
	} else if err == nil {
		term = binary.BigEndian.Uint64(value)
	}
	return term, summed, err
}

func (s *Stable) vote() (term uint64, candidate []byte, err error) {
	if s.cast.Load() == nil {
		stored, _, err := s.load(keyVote)
		if err != nil {
			return 0, nil, err
		}
		s.cast.Store(&stored)
	}
	vote := *s.cast.Load()
	return binary.LittleEndian.Uint64(vote), vote[storedTermSize:], nil
}

// load returns the term or the vote without its checksum, and whether it had one.
func (s *Stable) load(key []byte) (value []byte, summed bool, err error) {
	stored, err := s.Under.Get(key)
	if err != nil {
		return nil, false, err
	}
	value = stored
	if end := len(stored) - sumSize; end >= storedTermSize {
		// A matching CRC reveals the checksum even if its zero byte is damaged.
		summed = stored[end] == 0 || bytes.HasSuffix(appendSum(stored[:end]), stored[end+1:])
		if summed {
			value = stored[:end]
		}
	}
	wellFormed := len(value) == storedTermSize || len(value) > storedTermSize && bytes.Equal(key, keyVote)
	if !wellFormed || summed && !bytes.Equal(appendSum(value), stored) {
		return nil, false, lostData(fileStable, "the value %q in Raft's stable store is corrupt", key)
	}
	return value, summed, nil
}

// store writes the term or the vote durably, and then raises the watermark.
func (s *Stable) store(key, value []byte, raise func(*Progress)) error {
	s.storing.Lock()
	defer s.storing.Unlock()
	if s.summed != nil && s.summed() {
		value = appendSum(value)
	}
	return s.write(key, func() error {
		if err := s.Under.Set(key, value); err != nil {
			return err
		}
		return s.mark.raise(raise)
	})
}

// AddChecksums rewrites a term and a vote that lack a checksum as soon as the cluster version allows it, because the next
// election may be months away. It may run concurrently with Raft, but not with itself. A failed write is fatal.
// It likewise adds the watermark's copy.
func (s *Stores) AddChecksums() {
	s.copyMark()
	stable := s.stable
	if s.checksummed || stable.summed == nil || !stable.summed() {
		return
	}
	s.checksummed = true
	stable.storing.Lock()
	defer stable.storing.Unlock()
	for _, key := range [][]byte{keyVote, keyTerm} {
		value, summed, err := stable.load(key)
		if err != nil {
			continue // CheckProgress reports a corrupt value
		}
		if !summed && stable.Fatal.Check() == nil {
			// Bypass write, whose latency would lengthen the next election's timeout.
			if err := space.Try(stable.AwaitSpace, func() error { return stable.Under.Set(key, appendSum(value)) }); err != nil {
				_ = stable.Fatal.Fail(fmt.Errorf("add a checksum to %s in Raft's stable store: %w", key, err))
			}
		}
	}
}

func (s *Stable) write(key []byte, write func() error) error {
	if err := s.Fatal.Check(); err != nil {
		return err
	}
	begun := time.Now()
	if err := space.Try(s.AwaitSpace, write); err != nil {
		return s.Fatal.Fail(fmt.Errorf("write %s to Raft's stable store: %w", key, err))
	}
	if written := s.written.Load(); written != nil {
		(*written)(time.Since(begun))
	}
	return nil
}
