package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// faultyStore is a log store in memory that can fail, stall and return wrong entries. Otherwise it is a clustertest.Log.
type faultyStore struct {
	*raft.InmemStore
	storeErr, deleteErr error
	stores              int
	stall               chan struct{} // StoreLogs waits for it to be closed
	damage              func(l *raft.Log)
	monotonic           bool
	missing             error // what GetLog returns for a missing entry, instead of the store's own error
}

func (s *faultyStore) IsMonotonic() bool { return s.monotonic }

func (s *faultyStore) intact() clustertest.Log { return clustertest.Log{InmemStore: s.InmemStore} }

func (s *faultyStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *faultyStore) StoreLogs(logs []*raft.Log) error {
	s.stores++
	if s.stall != nil {
		<-s.stall
	}
	if s.storeErr != nil {
		return s.storeErr
	}
	return s.intact().StoreLogs(logs)
}

func (s *faultyStore) DeleteRange(first, last uint64) error {
	if s.deleteErr != nil {
		return s.deleteErr
	}
	return s.intact().DeleteRange(first, last)
}

func (s *faultyStore) GetLog(index uint64, l *raft.Log) error {
	err := s.intact().GetLog(index, l)
	if err != nil && s.missing != nil {
		return s.missing
	}
	if err == nil && s.damage != nil {
		s.damage(l)
	}
	return err
}

// endings records the fatal errors that the stores report.
type endings struct {
	mu   sync.Mutex
	list []error
}

var errEnding = errors.New("the node ends")

func (e *endings) Fail(err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, err)
	return err
}

func (e *endings) Check() error {
	if len(e.errs()) > 0 {
		return errEnding
	}
	return nil
}

func (e *endings) errs() []error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.list
}

// uncounted is a counter of writes that does nothing.
func uncounted(int, int64, time.Duration) {}

func newTestLogStore(under *faultyStore) (*Log, *endings) {
	f := &endings{}
	return NewLog(under, f, 15*time.Second, uncounted), f
}

func TestLogStore_CheckIsBoundToTheEntry(t *testing.T) {
	under := &faultyStore{InmemStore: raft.NewInmemStore()}
	s, f := newTestLogStore(under)
	s.chained = func() bool { return true }
	want := raft.Log{Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte("some data")}
	stored := want
	if err := errors.Join(s.StoreLog(&raft.Log{Index: 6, Term: 3}), s.StoreLog(&stored)); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := s.GetLog(7, &got); err != nil || !bytes.Equal(got.Data, want.Data) {
		t.Fatalf("read back %v, %v", got, err)
	}
	damages := map[string]func(l *raft.Log){
		"index":        func(l *raft.Log) { l.Index++ },
		"term":         func(l *raft.Log) { l.Term++ },
		"type":         func(l *raft.Log) { l.Type = raft.LogNoop },
		"cut":          func(l *raft.Log) { l.Data = l.Data[:4] },
		"longer":       func(l *raft.Log) { l.Data = append(l.Data, 0) },
		"no check":     func(l *raft.Log) { l.Extensions = nil },
		"short check":  func(l *raft.Log) { l.Extensions = l.Extensions[:3] },
		"other format": func(l *raft.Log) { l.Extensions[0]++ },
	}
	for bit := range 8 * len(want.Data) {
		damages[fmt.Sprintf("data bit %d", bit)] = func(l *raft.Log) { l.Data[bit/8] ^= 1 << (bit % 8) }
	}
	for bit := range 8 * chainedSize {
		damages[fmt.Sprintf("check bit %d", bit)] = func(l *raft.Log) { l.Extensions[bit/8] ^= 1 << (bit % 8) }
	}
	for name, damage := range damages {
		under.damage = damage
		if err := s.GetLog(7, &got); !errors.Is(err, ErrCheck) {
			t.Errorf("%s: %v, want %v", name, err, ErrCheck)
		}
	}
	if len(f.errs()) != 0 {
		t.Errorf("reading ended the node: %v", f.errs())
	}
}

// An entry that is stored under another index than its own is refused, even if all its bytes are
// intact.
func TestLogStore_EntryInTheWrongPlace(t *testing.T) {
	under := &faultyStore{InmemStore: raft.NewInmemStore()}
	s, f := newTestLogStore(under)
	l := raft.Log{Index: 5, Term: 1, Type: raft.LogCommand, Data: []byte("x")}
	if err := s.StoreLog(&l); err != nil {
		t.Fatal(err)
	}
	moved := l
	moved.Index = 6
	if err := s.StoreLog(&moved); !errors.Is(err, ErrCheck) {
		t.Errorf("an entry sent under another index was stored: %v", err)
	}
	if len(f.errs()) != 1 {
		t.Errorf("fatal errors: %v", f.errs())
	}
	var got raft.Log
	if err := s.GetLog(6, &got); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("it is in the log: %v, %v", got, err)
	}
}

func TestLogStore_ErrorsAreFatal(t *testing.T) {
	entry := func() *raft.Log { return &raft.Log{Index: 1, Term: 1, Data: []byte("x")} }
	t.Run("write", func(t *testing.T) {
		under := &faultyStore{InmemStore: raft.NewInmemStore(), storeErr: errors.New("no space left")}
		s, f := newTestLogStore(under)
		if err := s.StoreLog(entry()); !errors.Is(err, under.storeErr) {
			t.Errorf("error %v", err)
		}
		under.storeErr = nil
		if err := s.StoreLog(entry()); !errors.Is(err, errEnding) {
			t.Errorf("a write after a failed one: %v", err)
		}
		if under.stores != 1 {
			t.Errorf("the store was written %d times: a failed write was tried again", under.stores)
		}
		if len(f.errs()) != 1 {
			t.Errorf("fatal errors: %v", f.errs())
		}
	})
	t.Run("delete", func(t *testing.T) {
		under := &faultyStore{InmemStore: raft.NewInmemStore(), deleteErr: errors.New("i/o error")}
		s, f := newTestLogStore(under)
		if err := s.DeleteRange(1, 2); !errors.Is(err, under.deleteErr) {
			t.Errorf("error %v", err)
		}
		if len(f.errs()) != 1 {
			t.Errorf("fatal errors: %v", f.errs())
		}
	})
}

func TestLogStore_StallIsFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		under := &faultyStore{InmemStore: raft.NewInmemStore(), stall: make(chan struct{})}
		s, f := newTestLogStore(under)
		go func() { _ = s.StoreLog(&raft.Log{Index: 1}) }()
		time.Sleep(14 * time.Second)
		synctest.Wait()
		if len(f.errs()) != 0 {
			t.Fatalf("ended after 14 s: %v", f.errs())
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if len(f.errs()) != 1 {
			t.Errorf("a write has taken 16 s: fatal errors %v", f.errs())
		}
		close(under.stall)
	})
}

func TestLogStore_PreservesNotFoundAndMonotonic(t *testing.T) {
	under := &faultyStore{InmemStore: raft.NewInmemStore(), missing: fmt.Errorf("wrapped: %w", raft.ErrLogNotFound)}
	s, _ := newTestLogStore(under)
	c := NewCache(s, 1<<20)
	var l raft.Log
	if err := c.GetLog(1, &l); err != raft.ErrLogNotFound { //nolint:errorlint // Raft compares with ==
		t.Errorf("a miss is %v, not raft.ErrLogNotFound itself", err)
	}
	for _, monotonic := range []bool{true, false} {
		under.monotonic = monotonic
		if got := c.IsMonotonic(); got != monotonic {
			t.Errorf("IsMonotonic of a store that says %v is %v", monotonic, got)
		}
	}
	if NewCache(raft.NewInmemStore(), 1).IsMonotonic() {
		t.Error("a store that does not say so is monotonic")
	}
}

func TestLogSizes(t *testing.T) {
	s := Sizes{Full: make(chan struct{}, 1)}
	s.Limit.Store(10 * markBytes)
	for i := range 40 {
		s.add(uint64(100+i), markBytes/2)
	}
	select {
	case <-s.Full:
	default:
		t.Error("no notice after twice the limit")
	}
	if got, want := s.Fresh.Load(), int64(20*markBytes); got != want {
		t.Errorf("pending %d, want %d", got, want)
	}
	fresh := s.Fresh.Swap(0)
	s.add(140, 5)
	s.Fresh.Add(fresh)
	if got, want := s.Fresh.Load(), int64(20*markBytes+5); got != want {
		t.Errorf("pending after a snapshot that failed %d, want %d", got, want)
	}
	for _, limit := range []int64{1 << 40, 4 * markBytes, markBytes, 10} {
		n := 141 - s.KeepFrom(limit/4, limit, 1)
		if bytes := int64(n) * markBytes / 2; bytes > limit+markBytes/2 {
			t.Errorf("%d entries for at most %d bytes", n, limit)
		}
	}
	s.Compacted(131)
	if got := s.KeepFrom(0, 1<<40, 1); got != 130 {
		t.Errorf("entries are kept from %d on after a compaction up to 131, want the mark before that, 130", got)
	}
	s = Sizes{Full: make(chan struct{}, 1)}
	for i := range 40 {
		s.add(uint64(100+i), markBytes)
	}
	for i := range 5 { // the last entries are replaced
		s.add(uint64(110+i), markBytes)
	}
	if got := s.KeepFrom(0, 1<<40, 1); got != 100 {
		t.Errorf("entries are kept from %d on after a rewrite, want 100", got)
	}
}

// Compaction always keeps some trailing Raft entries. It keeps more if a follower needs them, up to the limit.
func TestLogSizes_KeepsWhatAFollowerNeeds(t *testing.T) {
	for _, c := range []struct {
		needed uint64
		least  uint64
		most   uint64
	}{{0, 4, 5}, {199, 4, 5}, {190, 10, 11}, {185, 15, 16}, {120, 19, 20}, {1, 19, 20}} {
		s := Sizes{Full: make(chan struct{}, 1)}
		for i := range 100 {
			s.add(uint64(100+i), markBytes)
		}
		if got := 200 - s.KeepFrom(5*markBytes, 20*markBytes, c.needed); got < c.least || got > c.most {
			t.Errorf("%d entries kept when %d is needed, want %d to %d", got, c.needed, c.least, c.most)
		}
	}
}

// The entries after the last mark are kept too if a follower needs them, although they exceed the lower limit.
func TestLogSizes_KeepsNeededAfterLastMark(t *testing.T) {
	s := Sizes{Full: make(chan struct{}, 1)}
	for i := range 4 {
		s.add(uint64(100+i), markBytes/4)
	}
	if got := s.KeepFrom(1, markBytes, 103); got != 100 {
		t.Errorf("entries are kept from %d on when 103 is needed, want 100", got)
	}
}

// pace estimates latency and throughput from recent writes, and reports zero when idle.
func TestPace(t *testing.T) {
	var p pace
	now := time.Now()
	if took, bytes := p.get(now); took != 0 || bytes != 0 {
		t.Errorf("before a write: %s, %d", took, bytes)
	}
	for _, want := range []struct {
		took, gap time.Duration
		bytes     int64 // bytes of one write
	}{{4 * time.Millisecond, 10 * time.Millisecond, 1000}, {time.Millisecond, 2 * time.Millisecond, 50}} {
		for range 100 {
			now = now.Add(want.gap)
			p.note(now, want.took, want.bytes)
		}
		took, bytes := p.get(now.Add(paceEnd))
		each := want.bytes * int64(time.Second/want.gap)
		if (took-want.took).Abs() > want.took/100 || bytes < each*99/100 || bytes > each*101/100 {
			t.Errorf("%s and %d bytes/s, want %s and %d", took, bytes, want.took, each)
		}
	}
	if took, bytes := p.get(now.Add(paceEnd + 1)); took != 0 || bytes != 0 {
		t.Errorf("long after: %s, %d", took, bytes)
	}
}
