package eventlog

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// packedLog provides the same log with compressed and with uncompressed segments.
func packedLog(t *testing.T) (fs vfs.FS, l *Log, plain map[string][]byte) {
	t.Helper()
	fs = vfs.NewMem()
	_, l = newErasedLog(t, fs)
	t.Cleanup(func() { closeTest(t, l) })
	plain = filesAt(t, fs, "log")
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	return fs, l, plain
}

// The excerpt of a whole compressed segment is its stored file, and survives a round trip through UnpackCopy and PackCopy.
func TestExcerpt_Packed(t *testing.T) {
	fs, l, plain := packedLog(t)
	count := 0
	for _, s := range l.Sealed(l.Last()) {
		stored := readFile(t, fs, "log/"+s.Name)
		got, err := written(l.Excerpt(s.Base, s.Last, true))
		if err != nil || !bytes.Equal(got, stored) {
			t.Fatalf("%s: the copy is another file: %v", s.Name, err)
		}
		segment, packed, err := UnpackCopy("copy", got)
		if err != nil || !bytes.Equal(segment, plain[s.Name]) || packed != isPackedFile(t, fs, s.Name) {
			t.Fatalf("%s: packed = %t, and it has other bytes: %v", s.Name, packed, err)
		}
		if !packed {
			continue
		}
		count++
		again, err := PackCopy("copy", segment)
		if err != nil || len(again) >= len(segment) {
			t.Fatalf("%s: %d bytes of %d, %v", s.Name, len(again), len(segment), err)
		}
		if back, packed, err := UnpackCopy("copy", again); err != nil || !packed || !bytes.Equal(back, segment) {
			t.Errorf("%s: it changes when it is packed again: %v", s.Name, err)
		}
	}
	if count == 0 {
		t.Error("no segment is packed")
	}
}

// An excerpt fails if its segment was recompressed after the excerpt was created, or if any byte is corrupt.
func TestExcerpt_PackedChanges(t *testing.T) {
	fs, l, _ := packedLog(t)
	s := l.Sealed(l.Last())[0]
	before, err := l.Excerpt(s.Base, s.Last, true)
	if err != nil {
		t.Fatal(err)
	}
	l.Hide(func(uint64) bool { return true })
	var all []uint64
	for p := s.Base; p <= s.Last; p++ {
		all = append(all, p)
	}
	if err := l.Wipe(all); err != nil {
		t.Fatal(err)
	}
	if _, err := before.WriteTo(new(bytes.Buffer)); !errors.Is(err, ErrInterrupted) {
		t.Errorf("an older copy: %v", err)
	}
	stored := readFile(t, fs, "log/"+s.Name)
	for at := range stored {
		bad := bytes.Clone(stored)
		bad[at] ^= 4
		writeFile(t, fs, "log/"+s.Name, bad)
		l.handles.drop(s.Base)
		if _, err := written(l.Excerpt(s.Base, s.Last, true)); err == nil {
			t.Fatalf("a flipped bit at %d of %d is copied", at, len(stored))
		}
	}
}
