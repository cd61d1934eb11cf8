package sim

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"path"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/traces"
	eventlog "cairn/log"
)

const (
	markerPrefix = "nomen-"
	markerLength = len(markerPrefix) + 16
)

// markerOf returns the text that only the payload with this name contains.
func markerOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s%x", markerPrefix, sum[:8])
}

// scanner finds the markers in files, whether they are compressed or not.
type scanner struct {
	seed    maphash.Seed
	decoded map[uint64][]string // markers by the hash of a file's contents
	kinds   map[string]int      // number of files with markers, by format
}

func newScanner() *scanner {
	return &scanner{seed: maphash.MakeSeed(), decoded: map[uint64][]string{}, kinds: map[string]int{}}
}

// walk visits each marker in the files under name. Nothing may write to fs meanwhile.
func (s *scanner) walk(fs vfs.FS, name string, visit func(file, marker string)) error {
	info, err := fs.Stat(name)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		b, err := final.ReadFile(fs, name)
		for _, marker := range s.markers(name, b) {
			visit(name, marker)
		}
		return err
	}
	children, err := fs.List(name)
	for i := 0; i < len(children) && err == nil; i++ {
		err = s.walk(fs, path.Join(name, children[i]), visit)
	}
	return err
}

// markers searches the raw bytes of a file, and as much as can be decompressed: the file may be unfinished or corrupt.
func (s *scanner) markers(name string, b []byte) []string {
	hash := maphash.Bytes(s.seed, b)
	if found, ok := s.decoded[hash]; ok {
		return found
	}
	found := s.search(path.Ext(name), b)
	if strings.Contains(name, ".sst") {
		records, _ := traces.Table(b)
		found = append(found, s.search("table", records)...)
	} else if segment, packed, _ := eventlog.UnpackCopy(name, b); packed {
		found = append(found, s.search("packed", segment)...)
	}
	s.decoded[hash] = found
	return found
}

func (s *scanner) search(kind string, b []byte) (found []string) {
	for {
		at := bytes.Index(b, []byte(markerPrefix))
		if at < 0 || at+markerLength > len(b) {
			s.kinds[kind] += min(1, len(found))
			return found
		}
		found, b = append(found, string(b[at:at+markerLength])), b[at+1:]
	}
}
