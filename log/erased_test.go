package eventlog

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/event"
	"cairn/internal/testutil/crashfs"
)

// erasure describes a log in which every third event is to be erased, and the expected result.
type erasure struct {
	frames    []testFrame
	events    []event.Event // the events after the erasure
	secrets   [][]byte      // payloads that must be gone
	positions []uint64
}

func newErasure() *erasure {
	e := &erasure{frames: testScript(*seed, 40, 3)}
	for _, f := range e.frames {
		for i := range f.events {
			one := &f.events[i]
			one.Data = fmt.Appendf(nil, `{"secret":"of position %05d","more":"%0*d"}`, one.Position, one.Position*97%700, 0)
		}
	}
	e.events = allEvents(e.frames)
	for i := range e.events {
		if one := &e.events[i]; one.Position%3 == 0 {
			e.positions = append(e.positions, one.Position)
			e.secrets = append(e.secrets, fmt.Appendf(nil, "of position %05d", one.Position))
			stripPayload(one)
		}
	}
	return e
}

func (e *erasure) has(position uint64) bool { return slices.Contains(e.positions, position) }

// check verifies the whole log through every read method.
func (e *erasure) check(l *Log) error {
	if err := readAll(l, e.events); err != nil {
		return err
	}
	for _, s := range l.Sealed(l.Last()) {
		if err := l.VerifySealed(l.dir.fs, s.Name); err != nil {
			return err
		}
	}
	name, size, err := l.ActiveAt(l.Last())
	if err == nil {
		err = l.VerifyPrefix(name, size)
	}
	return err
}

// gone returns an error if any file contains an erased payload.
func (e *erasure) gone(fs vfs.FS) error {
	for name, b := range filesIn(fs, "log") {
		for _, secret := range e.secrets {
			if bytes.Contains(b, secret) {
				return fmt.Errorf("%s has %q", name, secret)
			}
		}
	}
	return nil
}

// After a power failure at any point in a wipe, the log opens, other events are unchanged, and the next wipe completes.
func TestCrash_Wipe(t *testing.T) {
	e := newErasure()
	mem := crashfs.New()
	n, torn := 0, 0
	again := func(fs vfs.FS) error {
		var found []error
		through := e.events[len(e.events)-1].Position
		if _, err := Check(CheckOptions{FS: fs, Dir: "log", Through: through, Found: func(err error) { found = append(found, err) }}); err != nil || found != nil {
			return fmt.Errorf("Check: %v, found %v", err, found)
		}
		l, err := Open(Options{FS: fs, Dir: "log", Through: through, Flush: -1})
		if err != nil {
			return err
		}
		defer func() { _ = l.Close() }()
		if len(l.progressAtOpen.inProgress) > 0 {
			torn++
		}
		l.Hide(e.has)
		if err := e.check(l); err != nil {
			return fmt.Errorf("before Cut: %w", err)
		}
		if err := l.Cut(); err != nil {
			return err
		}
		if err := l.Wipe(e.positions); err != nil {
			return err
		}
		if err := e.gone(fs); err != nil {
			return err
		}
		return e.check(l)
	}
	armed := false
	crash := func(op errorfs.Op) error {
		if !armed || op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		n++
		for _, percent := range []int{0, 30, 100} {
			rng := rand.New(rand.NewPCG(*seed, uint64(n*101+percent)))
			if err := again(mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})); err != nil {
				t.Fatalf("seed %d, crash before operation %d (%d on %s) with %d %% of what is not synced: %v", *seed, n, op.Kind, op.Path, percent, err)
			}
		}
		return nil
	}
	l := createTest(t, errorfs.Wrap(mem, errorfs.InjectorFunc(crash)), crashSegmentSize, e.frames)
	if err := l.Sync(l.Last()); err != nil {
		t.Fatal(err)
	}
	l.Hide(e.has)
	armed = true
	if err := l.Wipe(e.positions); err != nil {
		t.Fatal(err)
	}
	if err := l.RecordWiped(7); err != nil {
		t.Fatal(err)
	}
	armed = false
	if err := again(mem); err != nil {
		t.Fatal(err)
	}
	if n < 20 || torn == 0 {
		t.Errorf("%d operations, %d crashes that left something half done: the test is too tame", n, torn)
	}
}

// A wiped segment verifies on its own, with the same hash and unchanged event headers.
func TestWipe_PreservesHashes(t *testing.T) {
	e, fs := newErasure(), vfs.NewMem()
	l := createTest(t, fs, crashSegmentSize, e.frames)
	if err := l.Sync(l.Last()); err != nil {
		t.Fatal(err)
	}
	before := l.Sealed(l.Last())
	var leaves [][32]byte
	for p := range l.Last() {
		r, err := l.ReadRecord(p + 1)
		if err != nil {
			t.Fatal(err)
		}
		leaves = append(leaves, Leaf(r.Header))
	}
	l.Hide(e.has)
	if err := l.Wipe(e.positions); err != nil {
		t.Fatal(err)
	}
	for _, want := range before {
		if got, err := VerifySegment(fs, "log/"+want.Name); err != nil || got != want {
			t.Errorf("VerifySegment(%s) = %+v, %v, want %+v", want.Name, got, err, want)
		}
	}
	for p := range l.Last() {
		r, err := l.ReadRecord(p + 1)
		if err != nil || Leaf(r.Header) != leaves[p] || r.Erased != e.has(p+1) || r.Erased != (r.Payload == nil) {
			t.Errorf("position %d: erased %t, %v; or it has another leaf", p+1, r.Erased, err)
		}
	}
}

// Reads omit hidden payloads, but ScanStored still returns them.
func TestHide_ScanStored(t *testing.T) {
	e := newErasure()
	l := createTest(t, vfs.NewMem(), crashSegmentSize, e.frames)
	l.Hide(e.has)
	if err := readAll(l, e.events); err != nil {
		t.Error(err)
	}
	stored := allEvents(e.frames)
	s := l.ScanStored(1)
	defer s.Close()
	for _, want := range stored {
		if !s.Next() || s.Event().Erased || !bytes.Equal(s.Event().Data, want.Data) {
			t.Fatalf("position %d: got %+v, %v", want.Position, s.Event(), s.Err())
		}
	}
}

// Replacing a segment resets the wipe progress, because the replacement may contain erased payloads.
func TestReplace_ResetsWiped(t *testing.T) {
	d := newDamagedLog(t, vfs.NewMem(), testScript(*seed, 40, 3))
	if err := d.RecordWiped(9); err != nil {
		t.Fatal(err)
	}
	if err := d.Replace(d.name, d.arrive(t, d.good)); err != nil {
		t.Fatal(err)
	}
	if got := d.WipedPosition(); got != 0 {
		t.Errorf("Wiped() = %d after a file was replaced, want 0", got)
	}
}
