// Package samefiles lets crash tests skip file system states that they have already checked.
//
// A crash test simulates a crash before every file system operation. Most operations leave the same post-crash state,
// because their writes are not yet synced.
package samefiles

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Seen is a set of file systems, by their contents. The zero value is empty. One goroutine may use it
// at a time.
type Seen struct {
	sums map[[sha256.Size]byte]bool
	buf  []byte
}

// Again records the contents of fs with the test's expected values, and reports whether it has seen that combination
// before.
func (s *Seen) Again(t testing.TB, fs vfs.FS, expected ...any) bool {
	t.Helper()
	if s.sums == nil {
		s.sums, s.buf = map[[sha256.Size]byte]bool{}, make([]byte, 32<<10)
	}
	h := sha256.New()
	fmt.Fprintln(h, expected...)
	if err := s.add(h, fs, "/"); err != nil {
		t.Fatalf("read what a crash left: %v", err)
	}
	sum := [sha256.Size]byte(h.Sum(nil))
	again := s.sums[sum]
	s.sums[sum] = true
	return again
}

func (s *Seen) add(h hash.Hash, fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if err != nil {
			return err
		}
		fmt.Fprintf(h, "%q %t %d\n", path, info.IsDir(), info.Size())
		if info.IsDir() {
			err = s.add(h, fs, path)
		} else {
			err = s.addFile(h, fs, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Seen) addFile(h hash.Hash, fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyBuffer(h, f, s.buf)
	return err
}
