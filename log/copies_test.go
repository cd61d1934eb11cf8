package eventlog

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// WipeCopy overwrites the selected payload in a copy of a segment, without changing the segment's hash. It is idempotent, and
// rejects a corrupt copy.
func TestWipeCopy(t *testing.T) {
	fs := vfs.NewMem()
	l := createTest(t, fs, 4096, testScript(3, 60, 4))
	defer closeTest(t, l)
	segment := l.Sealed(l.Last())[1]
	gone := segment.Base + 3
	own, err := l.Header(gone)
	if err != nil {
		t.Fatal(err)
	}
	for name, sealed := range map[string]bool{"a segment": true, "an excerpt": false} {
		t.Run(name, func(t *testing.T) {
			b, err := written(l.Excerpt(segment.Base, segment.Last, sealed))
			if err != nil {
				t.Fatal(err)
			}
			before, want := bytes.Clone(b), 1
			wipe := func(position uint64, header []byte) bool { return position == gone && bytes.Equal(header, own) }
			for range 2 {
				if n, err := WipeCopy("copy", b, sealed, wipe); n != want || err != nil {
					t.Fatalf("%d payloads were wiped, want %d: %v", n, want, err)
				}
				want = 0
			}
			was, err := CheckExcerpt("before", bytes.NewReader(before), int64(len(before)), sealed)
			is, ierr := CheckExcerpt("copy", bytes.NewReader(b), int64(len(b)), sealed)
			if err != nil || ierr != nil || was.Hash != is.Hash || bytes.Equal(before, b) {
				t.Errorf("%+v, %v; %+v, %v", was, err, is, ierr)
			}
			b[len(b)/2] ^= 1
			if _, err := WipeCopy("copy", b, sealed, wipe); !isCorrupt(err) {
				t.Errorf("a damaged file: %v", err)
			}
		})
	}
}
