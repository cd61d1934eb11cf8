package eventlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// allowSmall enables or disables compression with small blocks and a dictionary.
func allowSmall(l *Log, small bool) { l.options.SmallBlocks = func() bool { return small } }

func allowLZ4(l *Log, lz4 bool) { l.options.LZ4 = func() bool { return lz4 } }

// packAll compresses the sealed segments with a small block size, using the codecs in turn.
func packAll(l *Log) error {
	l.block = 300
	for i, s := range l.Sealed(l.Last()) {
		allowSmall(l, i%3 > 0)
		allowLZ4(l, i%3 == 1)
		if _, err := l.Pack(context.Background(), s.Name, nil); err != nil {
			return err
		}
	}
	return nil
}

// repackAll recompresses the segments that have no dictionary.
func repackAll(l *Log) error {
	allowSmall(l, true)
	for _, name := range l.Outdated(l.Last()) {
		if _, err := l.Pack(context.Background(), name, nil); err != nil {
			return err
		}
	}
	return nil
}

// packAndWipe compresses the segments, wipes payloads with both WipeSlowly and Wipe, and recompresses.
func packAndWipe(l *Log, positions []uint64) error {
	if err := packAll(l); err != nil {
		return err
	}
	if err := l.WipeSlowly(context.Background(), positions[:len(positions)/2], nil); err != nil {
		return err
	}
	if err := l.Wipe(positions); err != nil {
		return err
	}
	return repackAll(l)
}

func isPackedFile(t testing.TB, fs vfs.FS, name string) bool {
	t.Helper()
	b := readFile(t, vfs.Root(fs), "log/"+name)
	_, _, ok := decodePackedHeader([segmentHeaderSize]byte(b))
	return ok
}

// newErasedLog returns a synced log in which some payloads are hidden from reads, but not yet overwritten.
func newErasedLog(t testing.TB, fs vfs.FS) (*erasure, *Log) {
	t.Helper()
	e := newErasure()
	l := createTest(t, fs, crashSegmentSize, e.frames)
	if err := l.Sync(l.Last()); err != nil {
		t.Fatal(err)
	}
	l.Hide(e.has)
	return e, l
}

// A random log reads as the same bytes whether it is compressed before random payloads are overwritten, after that, or never.
func TestPack_SameBytes(t *testing.T) {
	for round := range uint64(15) {
		if !sample.InPart(int(round)) {
			continue
		}
		rng := rand.New(rand.NewPCG(*seed, round))
		frames := testScript(*seed+round, 5+rng.IntN(60), 1+rng.IntN(5))
		for i := range frames {
			for k := range frames[i].events {
				frames[i].events[k].Data = []byte(strings.Repeat(fmt.Sprint(rng.Uint64N(1e6)), rng.IntN(60)))
			}
		}
		size := int64(600 + rng.IntN(8000))
		var gone []uint64
		share := rng.IntN(5)
		for _, e := range allEvents(frames) {
			if rng.IntN(4) < share {
				gone = append(gone, e.Position)
			}
		}
		has := func(p uint64) bool { _, found := slices.BinarySearch(gone, p); return found }
		create := func() (vfs.FS, *Log) {
			mem := vfs.NewMem()
			l := createTest(t, mem, size, frames)
			if err := l.Sync(l.Last()); err != nil {
				t.Fatal(err)
			}
			l.Hide(has)
			return mem, l
		}
		wipe := func(some []uint64) func(*Log) error { return func(l *Log) error { return l.Wipe(some) } }
		slowly := func(some []uint64) func(*Log) error {
			return func(l *Log) error {
				l.block = 300
				return l.WipeSlowly(t.Context(), some, func(ctx context.Context, _ int) error { return ctx.Err() })
			}
		}
		plain, want := create()
		if err := want.Wipe(gone); err != nil {
			t.Fatal(err)
		}
		for name, steps := range map[string][]func(*Log) error{
			"packed without them":       {slowly(gone), wipe(gone)},
			"packed, then wiped":        {packAll, wipe(gone)},
			"packed, then wiped slowly": {packAll, slowly(gone)},
			"wiped, then packed":        {wipe(gone), packAll},
			"packed again, then wiped":  {packAll, repackAll, wipe(gone)},
			"wiped, then packed again":  {packAll, wipe(gone[:len(gone)/2]), repackAll, slowly(gone)},
			"some at a time":            {packAll, wipe(gone[:len(gone)/2]), slowly(gone[:len(gone)*3/4]), packAll, wipe(gone)},
		} {
			fs, l := create()
			for _, step := range steps {
				if err := step(l); err != nil {
					t.Fatalf("seed %d, round %d, %s: %v", *seed, round, name, err)
				}
			}
			got, all := filesAt(t, Unpacked(fs), "log"), filesAt(t, plain, "log")
			delete(got, ErasedName)
			delete(all, ErasedName)
			if err := sameFiles(got, all); err != nil {
				t.Fatalf("seed %d, round %d, %s: %v", *seed, round, name, err)
			}
			var sum int64
			for _, s := range l.segments {
				info, err := fs.Stat(l.path(s.base))
				if err != nil {
					t.Fatal(err)
				}
				sum += info.Size()
				if err := dictionaryIsOfSegment(fs, l.path(s.base)); err != nil {
					t.Errorf("seed %d, round %d, %s: %v", *seed, round, name, err)
				}
			}
			if stats := l.Stats(); stats.Bytes-stats.Saved != sum {
				t.Errorf("seed %d, round %d, %s: Stats() = %+v, but the files have %d bytes", *seed, round, name, stats, sum)
			}
			closeTest(t, l)
			l = openTest(t, fs, l.Last())
			if stats := l.Stats(); stats.Bytes-stats.Saved != sum {
				t.Errorf("seed %d, round %d, %s, opened again: Stats() = %+v, but the files have %d bytes", *seed, round, name, stats, sum)
			}
			closeTest(t, l)
		}
		closeTest(t, want)
	}
}

// Compression changes neither the result of any read method nor the Merkle leaves.
func TestPack_SameEvents(t *testing.T) {
	fs := vfs.NewMem()
	e, l := newErasedLog(t, fs)
	var leaves [][32]byte
	for p := range l.Last() {
		leaf, err := l.Leaf(p + 1)
		if err != nil {
			t.Fatal(err)
		}
		leaves = append(leaves, leaf)
	}
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	check := func(l *Log) {
		t.Helper()
		if err := e.check(l); err != nil {
			t.Error(err)
		}
		for p := range l.Last() {
			r, err := l.ReadRecord(p + 1)
			if err != nil || Leaf(r.Header) != leaves[p] || r.Erased != e.has(p+1) {
				t.Errorf("position %d: erased %t, %v; or it has another leaf", p+1, r.Erased, err)
			}
		}
	}
	check(l)
	stored := allEvents(e.frames)
	s := l.ScanStored(1) // includes erased payloads that are not yet overwritten
	for _, want := range stored {
		if !s.Next() || !bytes.Equal(s.Event().Data, want.Data) {
			t.Fatalf("position %d: got %+v, %v", want.Position, s.Event(), s.Err())
		}
	}
	s.Close()
	if err := l.Wipe(e.positions); err != nil {
		t.Fatal(err)
	}
	check(l)
	closeTest(t, l)
	l = openTest(t, fs, uint64(len(e.events)))
	check(l) // even without Hide, events with zeroed payloads read as erased
	sealed := l.Sealed(l.Last())
	closeTest(t, l)
	packed := 0
	for _, s := range sealed {
		if isPackedFile(t, fs, s.Name) {
			packed++
		}
	}
	if packed < 5 {
		t.Errorf("only %d of %d segments are packed", packed, len(sealed))
	}
	for name, b := range files(t, Unpacked(fs)) {
		for _, secret := range e.secrets {
			if bytes.Contains(b, secret) {
				t.Errorf("%s has %q", name, secret)
			}
		}
	}
	if _, err := decodeSegmentHeader(readFile(t, fs, "log/"+sealed[0].Name)); !errors.Is(err, ErrFormat) {
		t.Errorf("a program that does not know packed files says: %v", err)
	}
}

// An incompressible segment is left unchanged, and is not retried until payloads are wiped from it.
func TestPack_Incompressible(t *testing.T) {
	frames := testScript(*seed, 40, 3)
	rng := rand.New(rand.NewPCG(*seed, 5))
	for i := range frames {
		for k := range frames[i].events {
			data := make([]byte, 300)
			for j := range data {
				data[j] = byte(rng.Uint32())
			}
			frames[i].events[k].Data = data
		}
	}
	fs := vfs.NewMem()
	l := createTest(t, fs, crashSegmentSize, frames)
	defer closeTest(t, l)
	if err := l.Sync(l.Last()); err != nil {
		t.Fatal(err)
	}
	before := files(t, fs)
	if n := len(l.Unpacked(l.Last())); n < 3 {
		t.Fatalf("%d segments", n)
	}
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	if err := sameFiles(files(t, fs), before); err != nil {
		t.Error(err)
	}
	if names := l.Unpacked(l.Last()); names != nil {
		t.Errorf("%s would be tried again", names)
	}
	first := l.Sealed(l.Last())[0]
	var all []uint64
	for p := first.Base; p <= first.Last; p++ {
		all = append(all, p)
	}
	has := func(p uint64) bool { return slices.Contains(all, p) }
	l.Hide(has)
	if err := l.Wipe(all); err != nil {
		t.Fatal(err)
	}
	if names := l.Unpacked(l.Last()); !slices.Equal(names, []string{first.Name}) {
		t.Errorf("after the payloads of %s are gone, Unpacked() = %s", first.Name, names)
	}
	if freed, err := l.Pack(t.Context(), first.Name, nil); err != nil || freed < first.Size/2 {
		t.Errorf("Pack frees %d of %d bytes, %v", freed, first.Size, err)
	}
}

// An erasure interrupts compression instead of waiting for it, and the temporary file is removed.
func TestPack_Interrupted(t *testing.T) {
	fs := vfs.NewMem()
	e, l := newErasedLog(t, fs)
	defer closeTest(t, l)
	l.block = 300
	name := l.Sealed(l.Last())[1].Name
	writing, result := make(chan struct{}), make(chan error)
	go func() {
		steps := 0
		_, err := l.Pack(context.Background(), name, func(ctx context.Context, _ int) error {
			if _, err := fs.Stat("log/" + name + tempSuffix); err != nil || steps > 0 {
				return ctx.Err()
			}
			steps++
			close(writing)
			<-ctx.Done() // simulates throttling by appends
			return ctx.Err()
		})
		result <- err
	}()
	<-writing
	wiped := make(chan error)
	go func() { wiped <- l.Wipe(e.positions) }()
	if err := <-result; !errors.Is(err, ErrInterrupted) {
		t.Errorf("Pack() = %v", err)
	}
	if err := <-wiped; err != nil {
		t.Fatal(err)
	}
	if err := e.gone(fs); err != nil {
		t.Error(err)
	}
	if err := packAll(l); err != nil || !isPackedFile(t, fs, name) {
		t.Errorf("the next try: %v", err)
	}
}

// WipeSlowly is throttled on both compressed and uncompressed segments, and an erasure preempts it.
func TestWipeSlowly(t *testing.T) {
	for _, packed := range []bool{false, true} {
		fs := vfs.NewMem()
		e, l := newErasedLog(t, fs)
		if l.block = 300; packed {
			if err := packAll(l); err != nil {
				t.Fatal(err)
			}
		}
		s := l.Sealed(l.Last())[1]
		var gone []uint64
		for _, p := range e.positions {
			if s.Base <= p && p <= s.Last {
				gone = append(gone, p)
			}
		}
		if len(gone) == 0 {
			t.Fatal("no payload goes")
		}
		wiped, bytes := make(chan error), 0
		err := l.WipeSlowly(t.Context(), gone, func(ctx context.Context, n int) error {
			if bytes += n; int64(bytes) < s.Size/2 {
				return ctx.Err()
			}
			if wiped != nil {
				result := wiped
				go func() { result <- l.Wipe(gone[:1]) }()
				<-ctx.Done()
			}
			return ctx.Err()
		})
		if !errors.Is(err, ErrInterrupted) {
			t.Errorf("packed %t: an erasure waits: %v", packed, err)
		}
		if err := <-wiped; err != nil {
			t.Error(err)
		}
		wiped, bytes = nil, 0
		pace := func(ctx context.Context, n int) error {
			bytes += n
			return ctx.Err()
		}
		if err := l.WipeSlowly(t.Context(), gone, pace); err != nil || int64(bytes) < s.Size/2 {
			t.Errorf("packed %t: %v, after pauses for %d of %d bytes", packed, err, bytes, s.Size)
		}
		if whole, err := l.findUnwiped(t.Context(), gone, nil); err != nil || len(whole) > 0 || !isPackedFile(t, fs, s.Name) {
			t.Errorf("packed %t: %d payloads are left, %v", packed, len(whole), err)
		}
		if err := e.check(l); err != nil {
			t.Error(err)
		}
		closeTest(t, l)
	}
}

// After a power failure at any point in compressing or wiping, each segment is either unchanged or replaced, and startup leaves
// no temporary files.
func TestCrash_Pack(t *testing.T) {
	sample.Long(t)
	sampled := sample.OneIn(t, 7)
	mem := crashfs.New()
	n, crashes, old, packed := 0, 0, 0, 0
	e := newErasure()
	through := uint64(len(e.events))
	look := func(crashed *crashfs.MemFS) error {
		var found []error
		if _, err := Check(CheckOptions{FS: crashed, Dir: "log", Through: through, Found: func(err error) { found = append(found, err) }}); err != nil || found != nil {
			return fmt.Errorf("Check: %v, found %v", err, found)
		}
		l, err := Open(Options{FS: crashed, Dir: "log", Through: through, Flush: -1})
		if err != nil {
			return err
		}
		defer func() { _ = l.Close() }()
		l.Hide(e.has)
		if err := e.check(l); err != nil {
			return fmt.Errorf("before Cut: %w", err)
		}
		if err := l.Cut(); err != nil {
			return err
		}
		for _, s := range l.Sealed(l.Last()) {
			if isPackedFile(t, crashed, s.Name) {
				packed++
			} else {
				old++
			}
		}
		if err := l.Wipe(e.positions); err != nil {
			return err
		}
		if names := l.Unpacked(l.Last()); len(names) > 0 {
			if _, err := l.Pack(t.Context(), names[0], nil); err != nil {
				return err
			}
		}
		for name, b := range filesAt(t, Unpacked(crashed), "log") {
			if strings.HasSuffix(name, tempSuffix) || slices.ContainsFunc(e.secrets, func(s []byte) bool { return bytes.Contains(b, s) }) {
				return fmt.Errorf("%s is there, or has what is erased", name)
			}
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
			if (n+percent)%stride != 0 || !sampled() {
				continue
			}
			crashes++
			rng := rand.New(rand.NewPCG(*seed, uint64(n*101+percent)))
			if err := look(mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})); err != nil {
				t.Fatalf("seed %d, crash before operation %d (%d on %s) with %d %% of what is not synced: %v", *seed, n, op.Kind, op.Path, percent, err)
			}
		}
		return nil
	}
	_, l := newErasedLog(t, errorfs.Wrap(mem, errorfs.InjectorFunc(crash)))
	armed = true
	if err := packAndWipe(l, e.positions); err != nil {
		t.Fatal(err)
	}
	armed = false
	if err := look(mem.CrashClone(vfs.CrashCloneCfg{})); err != nil {
		t.Fatal(err)
	}
	closeTest(t, l)
	if n < 100 || old == 0 || packed == 0 {
		t.Errorf("%d operations, %d old segments, %d packed: the test is too tame", n, old, packed)
	}
	t.Logf("%d operations, %d crashes, %d old segments, %d packed", n, crashes, old, packed)
}

// Each file operation fails once while segments are compressed and payloads are overwritten. Nothing is lost, and a retry or a
// restart succeeds.
func TestError_Pack(t *testing.T) {
	sample.Long(t)
	run := func(at int32) (failed, poisoned bool, operations int) {
		count := errorfs.OnIndex(-1)
		fs := errorfs.Wrap(vfs.NewMem(), count)
		e, l := newErasedLog(t, fs)
		count.Store(at)
		err := packAndWipe(l, e.positions)
		operations = int(at - count.Load())
		count.Store(-1)
		if failed = err != nil; failed && !errors.Is(err, errorfs.ErrInjected) {
			t.Fatalf("operation %d fails: %v", at, err)
		}
		if err := e.check(l); err != nil {
			t.Fatalf("operation %d failed, and then: %v", at, err)
		}
		if poisoned = l.Poisoned(); poisoned {
			_ = l.Close()
			l = openTest(t, fs, uint64(len(e.events)))
			l.Hide(e.has)
		}
		if err := packAndWipe(l, e.positions); err != nil {
			t.Fatalf("operation %d failed, and then: %v", at, err)
		}
		if err := e.check(l); err != nil {
			t.Fatal(err)
		}
		closeTest(t, l)
		return failed, poisoned, operations
	}
	_, _, operations := run(1 << 20)
	failures, poisons := 0, 0
	for i := 0; i < operations; i += 1 + operations/150*stride {
		failed, poisoned, _ := run(int32(i))
		if failed {
			failures++
		}
		if poisoned {
			poisons++
		}
	}
	if failures == 0 || stride == 1 && (failures < 20 || poisons == 0) {
		t.Errorf("of %d operations %d failed, %d of them poisoned the log", operations, failures, poisons)
	}
	t.Logf("of %d operations %d failed, %d of them poisoned the log", operations, failures, poisons)
}

// packedSegment returns a compressed segment file with several blocks, and its uncompressed contents.
func packedSegment(t testing.TB, c codec) (name string, packed, unpacked []byte) {
	t.Helper()
	fs := vfs.NewMem()
	_, l := newErasedLog(t, fs)
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(l.segments[1:], func(s *segment) bool { return s.codec == c })
	if i < 0 {
		t.Fatalf("no segment has codec %d", c)
	}
	name = SegmentName(l.segments[1+i].base)
	closeTest(t, l)
	return name, bytes.Clone(readFile(t, fs, "log/"+name)), bytes.Clone(readFile(t, Unpacked(fs), "log/"+name))
}

// With any bit flipped, or truncated to any length, a compressed segment either reads correctly or reports corruption.
func TestPack_EveryBit(t *testing.T) {
	sample.Long(t)
	t.Run("large blocks", func(t *testing.T) { everyBitOfPacked(t, codecLarge) })
	t.Run("small blocks", func(t *testing.T) { everyBitOfPacked(t, codecSmall) })
	t.Run("LZ4", func(t *testing.T) { everyBitOfPacked(t, codecLZ4) })
}

func everyBitOfPacked(t *testing.T, c codec) {
	name, packed, segment := packedSegment(t, c)
	fs := vfs.NewMem()
	if err := fs.MkdirAll("log", 0o700); err != nil {
		t.Fatal(err)
	}
	verify := func(b []byte) error {
		writeFile(t, fs, "log/"+name, b)
		_, err := VerifySegment(fs, "log/"+name)
		return err
	}
	if err := verify(packed); err != nil {
		t.Fatal(err)
	}
	for bit := 0; bit < len(packed)*8; bit += stride {
		packed[bit/8] ^= 1 << (bit % 8)
		if err := verify(packed); !isCorrupt(err) {
			t.Fatalf("bit %d of byte %d: %v", bit%8, bit/8, err)
		}
		packed[bit/8] ^= 1 << (bit % 8)
	}
	for n := range packed {
		if err := verify(packed[:n]); !isCorrupt(err) {
			t.Fatalf("%d of %d bytes: %v", n, len(packed), err)
		}
	}
	if len(packed) > len(segment)*3/4 {
		t.Errorf("%d of %d bytes are left", len(packed), len(segment))
	}
}

// A corrupt block affects only its own events, and replacing the segment repairs it.
func TestPack_DamagedBlock(t *testing.T) {
	fs := vfs.NewMem()
	e, l := newErasedLog(t, fs)
	defer closeTest(t, l)
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	s := l.Sealed(l.Last())[1]
	path := "log/" + s.Name
	good := bytes.Clone(readFile(t, fs, path))
	h, _, _ := decodePackedHeader([segmentHeaderSize]byte(good))
	bad := bytes.Clone(good)
	bad[h.table/2] ^= 4
	writeFile(t, fs, path, bad)
	l.handles.drop(s.Base)

	lost := 0
	for p := s.Base; p <= s.Last; p++ {
		got, err := l.Read(p)
		if isCorrupt(err) {
			lost++
		} else if err != nil || !sameEvent(&got, &e.events[p-1]) {
			t.Errorf("position %d: %v", p, err)
		}
	}
	if all := int(s.Last - s.Base + 1); lost == 0 || lost > all/2 {
		t.Errorf("%d of %d events are lost", lost, all)
	}
	records := 0
	if err := Dump(fs, path, func(p Piece) error {
		if p.Record != nil && p.Record.Payload == nil {
			records++
		}
		return nil
	}); err != nil || records == 0 || records < int(s.Last-s.Base+1)/2 {
		t.Errorf("Dump finds %d records of %d, %v", records, s.Last-s.Base+1, err)
	}
	if err := l.VerifySealed(fs, s.Name); !isCorrupt(err) {
		t.Errorf("VerifySealed() = %v", err)
	}
	if err := fs.MkdirAll("from", 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, fs, "from/"+s.Name, good)
	if err := l.Replace(s.Name, "from/"+s.Name); err != nil {
		t.Fatal(err)
	}
	if err := e.check(l); err != nil {
		t.Error(err)
	}
}

// Cut decompresses a segment if it must truncate the log inside it, as can happen after 'cairn recover'.
func TestPack_Cut(t *testing.T) {
	fs := vfs.NewMem()
	e, l := newErasedLog(t, fs)
	if err := packAll(l); err != nil {
		t.Fatal(err)
	}
	s := l.Sealed(l.Last())[2]
	closeTest(t, l)
	for _, f := range slices.Backward(e.frames) {
		if f.last() > s.Last || f.last() < s.Base {
			continue
		}
		l, err := Open(Options{FS: fs, Dir: "log", Through: f.last(), Flush: -1})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Cut(); err != nil {
			t.Fatal(err)
		}
		l.Hide(e.has)
		if err := readAll(l, e.events[:f.last()]); err != nil {
			t.Errorf("cut after position %d: %v", f.last(), err)
		}
		if sealed := f.last() == s.Last; sealed != isPackedFile(t, fs, s.Name) {
			t.Errorf("cut after position %d: packed %t", f.last(), !sealed)
		}
		closeTest(t, l)
	}
}

// The block cache stays within its limit, and drops a file's blocks when the file is closed.
func TestPack_Memory(t *testing.T) {
	l := writtenLog(t, vfs.NewMem(), newWriter().kinds()["item"], 256<<10, 3)
	for _, name := range l.Unpacked(l.Last()) {
		if _, err := l.Pack(t.Context(), name, nil); err != nil {
			t.Fatal(err)
		}
	}
	const limit = 3 * minLarge
	before := decodedBlocks.limit
	defer func() { decodedBlocks.limit = before }()
	decodedBlocks.limit = limit
	most := 0
	for range 3 {
		for p := range l.Last() {
			if _, err := l.Read(p + 1); err != nil {
				t.Fatal(err)
			}
			most = max(most, decodedBlocks.bytes)
		}
	}
	if most > limit || most < limit/2 {
		t.Errorf("%d bytes of blocks were kept, the limit is %d", most, limit)
	}
	closeTest(t, l)
	if n := decodedBlocks.bytes; n != 0 || len(decodedBlocks.files) != 0 {
		t.Errorf("%d bytes are kept of closed files", n)
	}
}

// FuzzPacked checks that no file contents make a reader panic or allocate excessive memory.
func FuzzPacked(f *testing.F) {
	name, packed, segment := packedSegment(f, codecSmall)
	_, large, _ := packedSegment(f, codecLarge)
	_, lz4, _ := packedSegment(f, codecLZ4)
	f.Add(lz4)
	f.Add(large)
	f.Add(packed)
	f.Add(segment)
	f.Add(packed[:len(packed)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= segmentHeaderSize { // fix the CRC, which the fuzzer would not find
			b = bytes.Clone(b)
			sum := crc(0, b[:60])
			b[60], b[61], b[62], b[63] = byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24)
		}
		fs := vfs.NewMem()
		writeFile(t, fs, name, b)
		file, err := Unpacked(fs).Open(name)
		if err != nil {
			if !isCorrupt(err) {
				t.Fatal(err)
			}
			return
		}
		defer file.Close()
		buf := make([]byte, 5000)
		for off := int64(0); off < 1<<20; off += int64(len(buf)) {
			if n, err := file.ReadAt(buf, off); n < len(buf) && err == nil {
				t.Fatalf("%d bytes at %d, without an error", n, off)
			} else if err != nil {
				break
			}
		}
		_ = file.Prefetch(100, 1<<20)
		if got, err := VerifySegment(fs, name); err == nil && got.Size != int64(len(segment)) && bytes.Equal(b, packed) {
			t.Errorf("%+v", got)
		}
	})
}
