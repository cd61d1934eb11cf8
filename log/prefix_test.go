package eventlog

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestPrefixTo(t *testing.T) {
	fs := vfs.NewMem()
	frames := testScript(11, 60, 3)
	d := newDamagedLog(t, fs, frames)
	defer closeTest(t, d.Log)
	sealed := d.Sealed(d.Last())
	inside := 0
	for position := sealed[2].Base; position < sealed[len(sealed)-1].Last; position++ {
		name := sealed[slices.IndexFunc(sealed, func(s SegmentInfo) bool { return position <= s.Last })].Name
		path := "log/" + name
		p, err := PrefixTo(fs, path, position)
		if slices.ContainsFunc(frames, func(f testFrame) bool { return f.last() == position }) {
			_, want, aerr := d.ActiveAt(position)
			if err != nil || aerr != nil || p.Size != want || p.Last != position {
				t.Errorf("up to %d: %+v, %v, want %d bytes, %v", position, p, err, want, aerr)
			}
			if hash, err := d.HashTo(position); err != nil || hash != p.Hash {
				t.Errorf("up to %d: the log says %x, %v, want %x", position, hash, err, p.Hash)
			}
			if err := VerifyPrefix(fs, path, p.Size); err != nil {
				t.Errorf("up to %d: %v", position, err)
			}
			continue
		}
		inside++
		if !isCorrupt(err) {
			t.Errorf("up to %d, which ends no frame: %v", position, err)
		}
	}
	if inside == 0 {
		t.Error("all frames have one event")
	}
	for at, position := range map[string]uint64{"log/" + sealed[2].Name: sealed[2].Last + 1, "log/" + d.name: sealed[1].Last, "log/x": 1} {
		if _, err := PrefixTo(fs, at, position); !isCorrupt(err) {
			t.Errorf("%s up to %d: %v", at, position, err)
		}
	}
	if p, err := PrefixTo(fs, "log/"+sealed[0].Name, 0); err != nil || p.Size != segmentHeaderSize {
		t.Errorf("up to nothing: %+v, %v", p, err)
	}
	// HashTo at the end of a sealed segment equals the hash in its footer.
	for _, s := range []SegmentInfo{sealed[2], sealed[3], sealed[2]} {
		if hash, err := d.HashTo(s.Last); err != nil || hash != s.Hash {
			t.Errorf("up to %d: %x, %v, want %x", s.Last, hash, err, s.Hash)
		}
	}
	if _, err := d.HashTo(d.Last() + 1); !errors.Is(err, ErrNotFound) {
		t.Errorf("beyond the end: %v", err)
	}
}
