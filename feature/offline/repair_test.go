package offline

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

const testSegments = testDir + "/logs/main/gen-000001/log/"

// testPeer is a running node that others fetch from.
type testPeer struct {
	*testNode
	down  bool
	alter func(name string, b []byte) // damages what is sent
	lie   func(*api.LogFiles)
	asked []string
}

// newPeer returns a node that has applied the given number of test entries.
func newPeer(t testing.TB, entriesOf int) *testPeer {
	t.Helper()
	fs := eventlog.Unpacked(vfs.NewMem())
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	n, err := startNode(fs, 1000)
	must(t, err)
	t.Cleanup(func() { must(t, n.stop()) })
	_, err = n.apply(append([]*raft.Log{birth()}, entries(0, entriesOf)...))
	must(t, err)
	return &testPeer{testNode: n}
}

func (p *testPeer) LocalLog(context.Context) (api.LogFiles, error) {
	if p.down {
		return api.LogFiles{}, io.ErrClosedPipe
	}
	have, err := p.machine.Storage().LogFiles()
	files := api.LogFiles{Log: have.LogID, Position: have.Position}
	for _, s := range have.Sealed {
		files.Segments = append(files.Segments, api.SegmentFile(s))
	}
	files.Segments = append(files.Segments, api.SegmentFile{Name: have.Active, Base: have.ActiveBase, Last: have.Position, Size: have.ActiveSize})
	if p.lie != nil {
		p.lie(&files)
	}
	return files, err
}

// StoredSegment reads a whole segment in its stored form, which may be compressed.
func (p *testPeer) StoredSegment(ctx context.Context, name string, size int64) (io.ReadCloser, bool, error) {
	f, _, err := p.machine.Storage().OpenSegment(name)
	if err != nil {
		return nil, false, err
	}
	stored, size64, packed := eventlog.Stored(f)
	if !packed {
		body, err := p.Segment(ctx, name, 0, size)
		return body, false, errors.Join(err, f.Close())
	}
	p.asked = append(p.asked, name+" packed")
	return section{io.NewSectionReader(stored, 0, size64), f}, true, nil
}

func (p *testPeer) Segment(_ context.Context, name string, offset, end int64) (io.ReadCloser, error) {
	p.asked = append(p.asked, name)
	f, size, err := p.machine.Storage().OpenSegment(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, min(end, size)-offset)
	_, err = f.ReadAt(b, offset)
	if p.alter != nil {
		p.alter(name, b)
	}
	return io.NopCloser(bytes.NewReader(b)), err
}

func repairNode(fs vfs.FS, peers ...Peer) (Repaired, error) {
	return Repair(context.Background(), RepairOptions{FS: fs, Dir: testDir, From: peers})
}

// stored returns the names of all segments, and the name of the last one, which contains the savepoint.
func stored(t testing.TB, fs vfs.FS) (names []string, last string) {
	t.Helper()
	names, err := fs.List(testSegments)
	must(t, err)
	slices.Sort(names)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })
	return names, names[len(names)-1]
}

// startable performs the startup checks on the event log: it must open, and must not be ahead of the Raft log.
func startable(fs vfs.FS) error {
	n, err := startNode(fs, 1000)
	if err != nil {
		return err
	}
	err = n.stop()
	if tail := n.machine.TailIndex(); tail > 5+testEntries-1 {
		err = errors.Join(err, fmt.Errorf("the log goes on to index %d, Raft's ends with %d", tail, 5+testEntries-1))
	}
	return err
}

func TestRepair_DamageAnywhere(t *testing.T) {
	mem := crashfs.New()
	madeNode(t, mem)
	want, err := answers(clone(mem, 100, 1))
	must(t, err)
	names, last := stored(t, mem)
	if len(names) < 4 {
		t.Fatalf("only the segments %v", names)
	}
	size := func(name string) int { return len(readFile(t, mem, testSegments+name)) }
	at := func(name string, offset int) func(vfs.FS) {
		return func(fs vfs.FS) { flip(t, fs, testSegments+name, int64(offset)) }
	}
	gone := func(names ...string) func(vfs.FS) {
		return func(fs vfs.FS) {
			for _, name := range names {
				must(t, fs.Remove(testSegments+name))
			}
		}
	}
	for _, tt := range []struct {
		name  string
		spoil func(vfs.FS)
		want  []string
	}{
		{"nothing", func(vfs.FS) {}, []string{}},
		{"missing", gone(names[1]), names[1:2]},
		{"the first is missing", gone(names[0]), names[:1]},
		{"the last is missing", gone(last), []string{last}},
		{"the last two are missing", gone(last, names[len(names)-2]), names[len(names)-2:]},
		{"all are missing", gone(names...), names},
		{"header", at(names[1], 20), names[1:2]},
		{"frame", at(names[1], 70), names[1:2]},
		{"record", at(names[1], 130), names[1:2]},
		{"payload", at(names[1], 1000), names[1:2]},
		{"offsets of the footer", at(names[1], size(names[1])-150), names[1:2]},
		{"footer", at(names[1], size(names[1])-10), names[1:2]},
		{"cut short", func(fs vfs.FS) {
			b := readFile(t, fs, testSegments+names[2])
			must(t, writeFile(fs, testSegments+names[2], string(b[:len(b)/2])))
		}, names[2:3]},
		{"header of the last", at(last, 20), []string{last}},
		{"payload of the last", at(last, size(last)/2), []string{last}},
		{"the last is empty", func(fs vfs.FS) { must(t, writeFile(fs, testSegments+last, "")) }, []string{last}},
		{"two", func(fs vfs.FS) { at(names[0], 700)(fs); at(last, 90)(fs) }, []string{names[0], last}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, more := range []int{0, 5, 40} { // how many entries the peer is ahead
				fs, peer := clone(mem, 100, 1), newPeer(t, testEntries+more)
				tt.spoil(fs)
				r, err := repairNode(fs, peer)
				must(t, err)
				if r.LogID != testLogID || r.Position != uint64(len(want.events)) || !slices.Equal(r.Segments, tt.want) {
					t.Errorf("repaired %+v, want %v", r, tt.want)
				}
				if c := checkNode(t, fs); len(c.Findings) > 0 {
					t.Errorf("found %+v", c.Findings)
				}
				must(t, startable(clone(fs, 100, 1)))
				got, err := answers(fs)
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("it answers\n%+v, %v, want\n%+v", got, err, want)
				}
			}
		})
	}
}

// The Raft log may be lost too, so the frames after the savepoint may be the last copy of events that the peer lacks.
func TestRepair_KeepsFramesAfterSavepoint(t *testing.T) {
	for _, more := range []int{0, 1} { // how many entries the peer is ahead of the savepoint
		mem := crashfs.New()
		madeNode(t, mem)
		_, last := stored(t, mem)
		n, err := startNode(mem, 1000)
		must(t, err)
		_, err = n.apply(entries(testEntries, testEntries+3))
		must(t, err)
		fs := clone(mem, 100, 1)
		must(t, n.stop())
		want := readFile(t, fs, testSegments+last)
		flip(t, fs, testSegments+last, 130)

		_, err = repairNode(fs, newPeer(t, testEntries+more))
		must(t, err)
		if got := readFile(t, fs, testSegments+last); !bytes.Equal(got, want) {
			t.Errorf("with a peer %d entries ahead, the repaired segment has %d bytes, want the original %d", more, len(got), len(want))
		}
	}
}

// After a rollback of its disk, a peer has other events under the same log ID.
func TestRepair_KeepsEventsThatThePeerLacks(t *testing.T) {
	fs := crashfs.New()
	madeNode(t, fs)
	_, last := stored(t, fs)
	flip(t, fs, testSegments+last, 130)
	want := readFile(t, fs, testSegments+last)
	peer := newPeer(t, testEntries-1)
	other := entries(testEntries-1, testEntries+5)
	differing, err := event.DecodeEntry(other[0].Data)
	must(t, err)
	for _, command := range differing.Commands {
		command[9]++ // the first byte of the seed
	}
	_, err = peer.apply(other)
	must(t, err)

	if _, err := repairNode(fs, peer); err == nil || !strings.Contains(err.Error(), "diverged") {
		t.Errorf("the repair returned %v, want an error about the divergence", err)
	}
	if !bytes.Equal(readFile(t, fs, testSegments+last), want) {
		t.Errorf("%s was replaced", last)
	}
}

// A merge takes a peer's whole frame in place of a damaged one. If that peer has diverged, the result would mix two histories.
func TestMergeSegment_KeepsEventsThatThePeerLacks(t *testing.T) {
	const fork = testEntries - 2
	peer := newPeer(t, fork)
	other := entries(fork, testEntries)
	for _, l := range other {
		differing, err := event.DecodeEntry(l.Data)
		must(t, err)
		for _, command := range differing.Commands {
			command[9]++ // the first byte of the seed
		}
		l.Data = event.EncodeEntry(nil, differing.Time+1, differing.Commands)
	}
	_, err := peer.apply(other)
	must(t, err)

	fs := crashfs.New()
	madeNode(t, fs)
	_, last := stored(t, fs)
	own, theirs := readFile(t, fs, testSegments+last), readFile(t, peer.fs, testSegments+last)
	firstDifference := 0
	for own[firstDifference] == theirs[firstDifference] {
		firstDifference++
	}
	clear(own[firstDifference : firstDifference+40])
	must(t, writeFile(fs, testSegments+last, string(own)))

	err = MergeSegment(fs, testDir, last, []eventlog.Copy{eventlog.CopyOf(peer.fs, testSegments+last)})
	if err == nil || !strings.Contains(err.Error(), "diverged") {
		t.Errorf("the merge returned %v, want an error about the divergence", err)
	}
	if !bytes.Equal(readFile(t, fs, testSegments+last), own) {
		t.Errorf("%s was replaced", last)
	}
}

// A repair fetches sealed segments in compressed form, and does not extend the last segment.
func TestRepair_Packed(t *testing.T) {
	mem := eventlog.Unpacked(crashfs.New())
	madeNode(t, mem)
	n, err := startNode(mem, 1)
	must(t, err)
	must(t, errors.Join(n.pack(), n.stop()))
	want, err := answers(clone(vfs.Root(mem).(*crashfs.MemFS), 100, 1))
	must(t, err)
	names, last := stored(t, mem)
	for _, damaged := range append(names, "") {
		fs, peer := clone(vfs.Root(mem).(*crashfs.MemFS), 100, 1), newPeer(t, testEntries+40)
		must(t, peer.pack())
		for _, name := range names {
			if damaged == "" || damaged == name {
				flip(t, fs, testSegments+name, int64(len(readFile(t, fs, testSegments+name))/2))
			}
		}
		r, err := repairNode(fs, peer)
		must(t, err)
		if damaged != "" && !slices.Equal(r.Segments, []string{damaged}) || damaged == "" && !slices.Equal(r.Segments, names) {
			t.Errorf("repaired %v, want %s", r.Segments, damaged)
		}
		for _, name := range r.Segments {
			file, err := fs.Stat(testSegments + name)
			must(t, err)
			segment, err := eventlog.Unpacked(fs).Stat(testSegments + name)
			must(t, err)
			if packed := file.Size() < segment.Size(); packed != (name != last) {
				t.Errorf("%s: packed = %t", name, packed)
			}
		}
		if c := checkNode(t, fs); len(c.Findings) > 0 {
			t.Errorf("found %+v", c.Findings)
		}
		if got, err := answers(fs); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("it answers\n%+v, %v, want\n%+v", got, err, want)
		}
	}
}

// If the state is ahead of the SAVEPOINT file, the repaired log must reach the state's position.
func TestRepair_StateAheadOfSavepoint(t *testing.T) {
	mem := crashfs.New()
	madeNode(t, mem)
	want, err := answers(clone(mem, 100, 1))
	must(t, err)
	must(t, snapshot.WriteSavepoint(mem, testDir+"/logs/main/gen-000001", 5+testEntries-4, 1+3*(testEntries-3)))
	_, last := stored(t, mem)
	must(t, mem.Remove(testSegments+last))
	_, err = repairNode(mem, newPeer(t, testEntries+9))
	must(t, err)
	if got, err := answers(mem); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("it answers\n%+v, %v, want\n%+v", got, err, want)
	}
}

func TestRepair_Peers(t *testing.T) {
	mem := crashfs.New()
	madeNode(t, mem)
	names, _ := stored(t, mem)
	must(t, mem.Remove(testSegments+names[1]))
	must(t, snapshot.SyncDir(mem, testSegments))
	other := newPeer(t, testEntries)
	other.lie = func(f *api.LogFiles) { f.Log = "0190a5b6-7c00-7000-8000-000000000009" }
	liar := newPeer(t, testEntries)
	liar.lie = func(f *api.LogFiles) { f.Segments[1].Name = "../../" + f.Segments[1].Name }
	damaged := newPeer(t, testEntries)
	damaged.alter = func(_ string, b []byte) { b[len(b)/2] ^= 1 }
	wrong := newPeer(t, testEntries)
	wrong.lie = func(f *api.LogFiles) { f.Segments[1].Hash = strings.Repeat("00", 32) }
	behind, down := newPeer(t, testEntries/2), newPeer(t, 0)
	down.down = true
	for _, tt := range []struct {
		name  string
		peers []Peer
		want  string
	}{
		{"none", nil, "no node to copy from"},
		{"of another log", []Peer{other}, "but this node has log"},
		{"behind", []Peer{behind}, "but this node needs position"},
		{"down", []Peer{down}, io.ErrClosedPipe.Error()},
		{"lists other files", []Peer{liar}, `lists "../../`},
		{"damaged too", []Peer{damaged}, "is damaged"},
		{"with another segment", []Peer{wrong}, "it does not have the hash"},
		{"down and behind", []Peer{down, behind}, "but this node needs position"},
		{"another one helps", []Peer{other, behind, down, damaged, newPeer(t, testEntries+3)}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fs := clone(mem, 100, 1)
			_, err := repairNode(fs, tt.peers...)
			if tt.want == "" {
				must(t, err)
				must(t, startable(fs))
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			if got, _ := stored(t, fs); len(got) != len(names)-1 {
				t.Errorf("the log holds %v", got)
			}
		})
	}
}

// A frame in a newer format is not treated as corruption.
func TestRepair_LaterFrame(t *testing.T) {
	fs := vfs.NewMem()
	madeNode(t, fs)
	names, _ := stored(t, fs)
	b := readFile(t, fs, testSegments+names[1])
	frame := b[64:112] // the header of the first frame
	frame[44] = 2      // the frame's format version
	table := crc32.MakeTable(crc32.Castagnoli)
	binary.LittleEndian.PutUint32(frame[4:], crc32.Update(crc32.Checksum(frame[:4], table), table, frame[8:]))
	must(t, writeFile(fs, testSegments+names[1], string(b)))
	peer := newPeer(t, testEntries)
	if r, err := repairNode(fs, peer); !errors.Is(err, eventlog.ErrFormat) || !strings.Contains(err.Error(), "frame version 2 at offset 64") {
		t.Errorf("Repair = %+v, %v", r, err)
	}
	if !bytes.Equal(readFile(t, fs, testSegments+names[1]), b) || len(peer.asked) > 0 {
		t.Errorf("%s was touched; %q were asked for", names[1], peer.asked)
	}
}

// An intact segment is never replaced with a peer's different one.
func TestRepair_AnotherHistory(t *testing.T) {
	fs := vfs.NewMem()
	madeNode(t, fs)
	names, _ := stored(t, fs)
	before := readFile(t, fs, testSegments+names[0])
	peer := newPeer(t, testEntries)
	peer.lie = func(files *api.LogFiles) { files.Segments[0].Hash = strings.Repeat("ab", 32) }
	if r, err := repairNode(fs, peer); err == nil || !strings.Contains(err.Error(), "the two nodes have diverged") {
		t.Errorf("Repair = %+v, %v", r, err)
	}
	if !bytes.Equal(readFile(t, fs, testSegments+names[0]), before) || len(peer.asked) > 0 {
		t.Errorf("%s was touched; %q were asked for", names[0], peer.asked)
	}
}

func TestRepair_CannotHelp(t *testing.T) {
	peer := newPeer(t, testEntries)
	fs := vfs.NewMem()
	if _, err := repairNode(fs, peer); !errors.Is(err, datadir.ErrMissing) {
		t.Errorf("without a directory: %v", err)
	}
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	n, err := startNode(fs, 10)
	must(t, err)
	if _, err := repairNode(fs, peer); !errors.Is(err, datadir.ErrInUse) {
		t.Errorf("of a running node: %v", err)
	}
	must(t, n.stop())
	if _, err := repairNode(fs, peer); err == nil || !strings.Contains(err.Error(), "no savepoint yet") {
		t.Errorf("of a new node: %v", err)
	}
	mem := vfs.NewMem()
	madeNode(t, mem)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Repair(ctx, RepairOptions{FS: mem, Dir: testDir, From: []Peer{peer}}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want that it was cancelled", err)
	}
	// A segment of a newer release is not corrupt, so a repair must leave it alone.
	names, _ := stored(t, mem)
	path := testSegments + names[0]
	intact := readFile(t, mem, path)
	newer := bytes.Clone(intact)
	newer[8]++
	binary.LittleEndian.PutUint32(newer[60:], crc32.Checksum(newer[:60], crc32.MakeTable(crc32.Castagnoli)))
	must(t, writeFile(mem, path, string(newer)))
	if _, err := repairNode(mem, peer); !errors.Is(err, eventlog.ErrFormat) || !bytes.Equal(readFile(t, mem, path), newer) {
		t.Errorf("of a newer format: %v, want ErrFormat and an unchanged file", err)
	}
	// If the header's checksum does not match, the newer version number counts as corruption.
	copy(newer[60:64], intact[60:])
	must(t, writeFile(mem, path, string(newer)))
	if _, err := repairNode(mem, peer); err != nil || !bytes.Equal(readFile(t, mem, path), intact) {
		t.Errorf("of a corrupt version number: %v, want the original file", err)
	}
}

// A crash leaves each segment either unchanged or repaired. The node starts or reports the corruption, and another repair
// succeeds.
func TestCrash_Repair(t *testing.T) {
	base := crashfs.New()
	madeNode(t, base)
	want, err := answers(clone(base, 100, 1))
	must(t, err)
	names, last := stored(t, base)
	must(t, base.Remove(testSegments+names[1]))
	flip(t, base, testSegments+last, 300)
	must(t, snapshot.SyncTree(base, "/"))
	mem, peer := clone(base, 0, 1), newPeer(t, testEntries+40)
	before, after, done := 0, 0, false
	var seed uint64
	crash := func(at string) {
		for _, percent := range []int{0, 10, 50, 100} {
			seed++
			at := fmt.Sprintf("crash before %s, %d%% kept", at, percent)
			crashed := clone(mem, percent, seed)
			err := startable(crashed)
			var damage *eventlog.CorruptError
			switch {
			case err == nil:
				after++
			case done || !errors.As(err, &damage):
				t.Fatalf("%s: %v", at, err)
			default:
				before++
				if _, err := repairNode(crashed, peer); err != nil {
					t.Fatalf("%s: again: %v", at, err)
				}
				crashed = clone(crashed, 0, seed)
				if err := startable(crashed); err != nil {
					t.Fatalf("%s: again: %v", at, err)
				}
			}
			if percent != 50 {
				continue
			}
			if c := checkNode(t, crashed); len(c.Findings) > 0 {
				t.Fatalf("%s: found %+v", at, c.Findings)
			}
			if got, err := answers(crashed); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s: it answers\n%+v, %v", at, got, err)
			}
		}
	}
	_, err = repairNode(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			crash(fmt.Sprintf("kind %d on %s", op.Kind, op.Path))
		}
		return nil
	})), peer)
	must(t, err)
	done = true
	crash("the end")
	t.Logf("%d crashes: %d before it was whole, %d after", seed, before, after)
	if before == 0 || after == 0 {
		t.Error("the test tested nothing")
	}
}

// If any single operation fails, the repair either completes or returns an error and can be repeated.
func TestError_Repair(t *testing.T) {
	base := crashfs.New()
	madeNode(t, base)
	names, last := stored(t, base)
	must(t, base.Remove(testSegments+names[1]))
	flip(t, base, testSegments+last, 300)
	must(t, snapshot.SyncDir(base, testSegments))
	peer := newPeer(t, testEntries+40)
	for at := int64(1); ; at++ {
		if !sample.InPart(int(at)) {
			continue
		}
		mem, n := clone(base, 100, 1), new(atomic.Int64) // files are copied at the same time
		_, err := repairNode(errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
			if n.Add(1) == at {
				return errorfs.ErrInjected
			}
			return nil
		})), peer)
		left := clone(mem, 100, uint64(at)) // the clone drops the file locks, as a process exit does
		if err == nil {
			must(t, startable(left))
		} else if _, err := repairNode(left, peer); err != nil {
			t.Fatalf("operation %d failed, then: %v", at, err)
		} else if err := startable(left); err != nil {
			t.Fatalf("operation %d failed, then: %v", at, err)
		}
		if n.Load() < at {
			t.Logf("%d operations", n.Load())
			return
		}
	}
}

// A segment with read errors is fetched from a peer, like a corrupt one.
func TestRepair_Unreadable(t *testing.T) {
	mem := crashfs.New()
	madeNode(t, mem)
	names, last := stored(t, mem)
	for _, name := range []string{names[1], last} {
		lost := true
		fs := errorfs.Wrap(clone(mem, 100, 1), errorfs.InjectorFunc(func(op errorfs.Op) error {
			switch {
			case op.Kind == errorfs.OpRename && strings.HasSuffix(op.Path, name):
				lost = false // the file has been replaced
			case op.Kind == errorfs.OpFileReadAt && op.Path == testSegments+name && op.Offset > 0 && lost:
				return syscall.EIO
			}
			return nil
		}))
		r, err := repairNode(fs, newPeer(t, testEntries))
		if err != nil || !slices.Equal(r.Segments, []string{name}) {
			t.Errorf("%s: repaired %v, %v", name, r.Segments, err)
		}
		if c := checkNode(t, fs); len(c.Findings) > 0 {
			t.Errorf("%s: found %+v", name, c.Findings)
		}
	}
}
