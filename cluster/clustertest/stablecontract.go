package clustertest

import (
	"testing"

	"github.com/hashicorp/raft"
)

// CheckStableStore tests that a stable store follows the rules of raft-boltdb. Each call of open must return a new,
// empty store, and close it when the test ends.
func CheckStableStore(t *testing.T, open func(*testing.T) raft.StableStore) {
	for _, c := range stableContract {
		t.Run(c.rule, func(t *testing.T) { c.check(checkedStable{t, open(t)}) })
	}
}

var stableContract = []struct {
	rule  string
	check func(s checkedStable)
}{
	// Raft recognizes a missing key only by the text of the error.
	{"a missing key is the error not found", func(s checkedStable) {
		s.set("other", []byte("value"))
		if _, err := s.store.Get([]byte("key")); err == nil || err.Error() != "not found" {
			s.t.Errorf(`Get returned the error %v, want "not found"`, err)
		}
		if _, err := s.store.GetUint64([]byte("key")); err == nil || err.Error() != "not found" {
			s.t.Errorf(`GetUint64 returned the error %v, want "not found"`, err)
		}
	}},
	{"a key has its last value, which may be empty", func(s checkedStable) {
		s.set("other", []byte("kept"))
		for _, value := range []string{"a long value", "short", ""} {
			s.set("key", []byte(value))
			s.expect("key", value)
		}
		s.expect("other", "kept")
	}},
	// storage.Stable relies on this, because it reads as a value the term that earlier releases stored as a number.
	{"a number is a big-endian value", func(s checkedStable) {
		if err := s.store.SetUint64([]byte("key"), 0x0102); err != nil {
			s.t.Fatalf("store a number: %v", err)
		}
		s.expect("key", "\x00\x00\x00\x00\x00\x00\x01\x02")
		s.set("key", []byte("\x00\x00\x00\x00\x00\x00\x03\x04"))
		if got, err := s.store.GetUint64([]byte("key")); got != 0x0304 || err != nil {
			s.t.Errorf("got the number %#x and error %v, want 0x304", got, err)
		}
	}},
	{"values share no memory with the caller", func(s checkedStable) {
		written := []byte("value")
		s.set("key", written)
		clear(written)
		read := s.expect("key", "value")
		clear(read)
		s.expect("key", "value")
	}},
}

type checkedStable struct {
	t     *testing.T
	store raft.StableStore
}

func (s checkedStable) set(key string, value []byte) {
	s.t.Helper()
	if err := s.store.Set([]byte(key), value); err != nil {
		s.t.Fatalf("store %s: %v", key, err)
	}
}

// expect checks the value of a key, and returns it.
func (s checkedStable) expect(key, want string) []byte {
	s.t.Helper()
	got, err := s.store.Get([]byte(key))
	if string(got) != want || err != nil {
		s.t.Fatalf("read %s: got %q and error %v, want %q", key, got, err, want)
	}
	return got
}
