package storage

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func commands(first, last uint64) (logs []*raft.Log) {
	for i := first; i <= last; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: make([]byte, 100)})
	}
	return logs
}

// leading returns a leader's log with a zero-size cache. Each write blocks until it can receive from store.stall.
func leading(t *testing.T) (*Log, *Cache, *faultyStore) {
	t.Helper()
	store := &faultyStore{InmemStore: raft.NewInmemStore(), stall: make(chan struct{}, 10)}
	s := NewLog(store, &endings{}, time.Hour, func(int, int64, time.Duration) {})
	s.Lead(true)
	return s, NewCache(s, 0), store
}

// blocked reports whether f is still running when all goroutines wait. end waits until f returns.
func blocked(f func()) (is bool, end func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	synctest.Wait()
	select {
	case <-done:
		return false, func() {}
	default:
		return true, func() { <-done }
	}
}

// A leader can send its commands before they are written to its disk. Everything that needs them on
// disk waits for the write.
func TestLeaderWrites_Asynchronous(t *testing.T) {
	for name, wait := range map[string]func(*Log, *Cache) error{
		"apply":   func(s *Log, _ *Cache) error { return s.Await(3) },
		"no-op":   func(_ *Log, c *Cache) error { return c.StoreLog(&raft.Log{Index: 6, Term: 1, Type: raft.LogNoop}) },
		"deposed": func(s *Log, _ *Cache) error { s.Lead(false); return nil },
		"deleted": func(_ *Log, c *Cache) error { return c.DeleteRange(3, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, c, store := leading(t)
				writes := 0
				s.stored = func(int, int64, time.Duration) { writes++ }
				for _, logs := range [][]*raft.Log{commands(1, 2), commands(3, 4), commands(5, 5)} {
					if err := c.StoreLogs(logs); err != nil {
						t.Fatal(err)
					}
					synctest.Wait() // the first write begins before the other entries come
				}
				var l raft.Log
				for i := uint64(1); i <= 5; i++ {
					if err := c.GetLog(i, &l); err != nil || VerifyEntry(&l) != nil {
						t.Errorf("entry %d can't be sent: %v", i, err)
					}
				}
				if is, _ := blocked(func() { _ = s.Await(0) }); is || s.Written() != 0 {
					t.Errorf("written up to %d, and what came before waits: %t", s.Written(), is)
				}
				var err error
				is, end := blocked(func() { err = wait(s, c) })
				if !is {
					t.Fatal("it did not wait for the disk")
				}
				store.stall <- struct{}{}
				synctest.Wait()
				if s.Written() != 2 {
					t.Errorf("written up to %d, not 2", s.Written())
				}
				close(store.stall)
				end()
				synctest.Wait()
				if last, _ := store.LastIndex(); err != nil || last < 2 || s.Written() < math.MaxUint64-1 {
					t.Errorf("the end is %v; the disk has %d entries, written up to %d", err, last, s.Written())
				}
				if writes > 3 {
					t.Errorf("%d writes, though two waited together", writes)
				}
			})
		})
	}
}

// After a failed write no entry is reported as written, and no later entry is stored.
func TestLeaderWrites_Failure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, store := leading(t)
		store.storeErr = errors.New("input/output error")
		if err := c.StoreLogs(commands(1, 2)); err != nil {
			t.Fatal(err)
		}
		close(store.stall)
		if err := s.Await(1); !errors.Is(err, store.storeErr) {
			t.Errorf("waited for an entry that was not written: %v", err)
		}
		s.Lead(false)
		if err := c.StoreLogs(commands(3, 3)); err == nil || s.Written() != 0 {
			t.Errorf("got %v, written up to %d", err, s.Written())
		}
	})
}
