package extsort

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

type memoryFile struct {
	bytes.Buffer
	isClosed bool
}

func (f *memoryFile) create() (File, error) { return f, nil }

func (f *memoryFile) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(f.Bytes()).ReadAt(p, offset)
}

func (f *memoryFile) Close() error {
	f.isClosed = true
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSorter_MatchesStableSort(t *testing.T) {
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var file memoryFile
		limit := int64(1) << rng.IntN(19)
		s := New(Options{Sections: 2, BufferBytes: 1 << rng.IntN(19), MemoryBytes: limit, CreateFile: file.create})
		writers := []*Writer{s.NewWriter(), s.NewWriter(), s.NewWriter()}
		var want [2][]Record
		for i := range rng.Uint64N(4000) {
			key := make([]byte, []int{0, 5, 13, 140}[rng.IntN(4)]) // zeros resemble the padding of a word
			for range rng.IntN(4) {
				key = append(key, []byte{0, 1, 255}[rng.IntN(3)])
			}
			r, section := Record{key, i / 20, fmt.Append(nil, i)}, rng.IntN(2)
			want[section] = append(want[section], r)
			must(t, writers[r.Sequence%3].Add(section, r.Key, r.Sequence, r.Value))
		}
		for _, w := range writers {
			must(t, w.Flush())
		}
		for section, rest := range want {
			slices.SortStableFunc(rest, func(a, b Record) int { return cmp.Or(bytes.Compare(a.Key, b.Key), cmp.Compare(a.Sequence, b.Sequence)) })
			must(t, s.Each(section, func(got *Record) error {
				if !bytes.Equal(got.Key, rest[0].Key) || got.Sequence != rest[0].Sequence || !bytes.Equal(got.Value, rest[0].Value) {
					return fmt.Errorf("seed %d: got %v, want %v", seed, *got, rest[0])
				}
				rest = rest[1:]
				return nil
			}))
			if len(rest) > 0 {
				t.Fatalf("seed %d: %d records are missing", seed, len(rest))
			}
		}
		if inMemory := s.Size() - int64(file.Len()); inMemory > limit {
			t.Errorf("seed %d: %d bytes are in memory, want at most %d", seed, inMemory, limit)
		}
		must(t, s.Close())
		if file.Len() > 0 && !file.isClosed {
			t.Errorf("seed %d: the file is still open", seed)
		}
	}
}

// A merge needs memory for each run, and large rows arrive in order.
func TestSorter_SortedInputIsOneRun(t *testing.T) {
	s := New(Options{Sections: 1, BufferBytes: 100})
	w := s.NewWriter()
	for i := range 1000 {
		must(t, w.Add(0, fmt.Appendf(nil, "%04d", i), 0, nil))
	}
	if got := len(s.runs[0]); got != 1 {
		t.Errorf("got %d runs, want 1", got)
	}
}

func TestSorter_DetectsCorruption(t *testing.T) {
	var file memoryFile
	s := New(Options{Sections: 1, CreateFile: file.create})
	must(t, s.NewWriter().Add(0, []byte("key"), 1, []byte("value")))
	file.Bytes()[2] ^= 1
	if err := s.Each(0, func(*Record) error { return nil }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want %v", err, ErrCorrupt)
	}
}
