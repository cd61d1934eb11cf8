package offline

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// majority simulates the nodes that kept running after the surviving node stopped, and were then lost. On a copy of its
// directory, it applies the given number of entries from its Raft log, and then new ones.
func (s *survivor) majority(t *testing.T, known, more int) (fs vfs.FS, all []event.Event) {
	t.Helper()
	fs = clone(s.base, 100, 1)
	n, err := startNode(fs, 1000)
	must(t, err)
	logs := append([]*raft.Log(nil), s.logs[:known]...)
	for i := range more {
		l := entry(testStored + 10 + i)
		l.Index, l.Term = logs[len(logs)-1].Index+1, 7
		logs = append(logs, l)
	}
	_, err = n.apply(logs)
	must(t, err)
	all, err = n.events()
	must(t, err)
	must(t, n.stop())
	return fs, all
}

// rolledBack creates a node whose log diverges from a survivor's after the given number of entries, and returns the last shared
// position.
func rolledBack(t *testing.T, same int) (fs vfs.FS, common uint64) {
	t.Helper()
	fs = vfs.NewMem()
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	n, err := startNode(fs, 20)
	must(t, err)
	_, err = n.apply(append([]*raft.Log{birth()}, entries(0, same)...))
	must(t, err)
	_, common = n.machine.Applied()
	others := entries(same, same+90)
	for i, l := range others {
		l.Term, l.Data = 7, entry(testStored+10+i).Data
	}
	_, err = n.apply(others)
	must(t, err)
	must(t, n.stop())
	return fs, common
}

// archived presents a stopped node's segments as an archive.
func archived(t *testing.T, fs vfs.FS) Archived {
	t.Helper()
	log, err := OpenLog(fs, testDir)
	must(t, err)
	files, err := log.Log(t.Context())
	must(t, err)
	must(t, log.Close())
	a := Archived{FS: fs, Dir: log.segments}
	for _, s := range files.Segments {
		a.Segments = append(a.Segments, snapshot.Segment(s))
	}
	return a
}

// extend recovers the surviving node with the help of archives. It returns the events of the new log, except the last one.
func (s *survivor) extend(t *testing.T, archives ...Archived) (r *Recovery, events []event.Event, extended error) {
	t.Helper()
	fs := clone(s.base, 100, 1)
	r, err := BeginRecovery(t.Context(), s.options(fs))
	must(t, err)
	extended = r.Extend(t.Context(), archives...)
	if recovered, err := s.judge(clone(fs, 50, 2)); recovered || err != nil {
		t.Errorf("a crash before the recovery is finished: recovered: %v, %v", recovered, err)
	}
	if damage := (*eventlog.CorruptError)(nil); extended != nil && !errors.As(extended, &damage) {
		must(t, r.Close())
		recovered, err := s.judge(fs)
		if recovered || err != nil {
			t.Errorf("after %v: recovered: %v, %v", extended, recovered, err)
		}
		return r, nil, extended
	}
	done, err := r.Finish(t.Context())
	must(t, err)
	must(t, r.Close())
	if c := checkNode(t, fs); len(c.Findings) > 0 || c.Position != done.Position+1 {
		t.Errorf("found %+v", c)
	}
	n, err := startNode(fs, 1000)
	must(t, err)
	events, err = n.events()
	must(t, err)
	outcomes, err := n.apply([]*raft.Log{{Index: r.last + 2, Data: entry(testStored + 10).Data}})
	if err != nil || len(events) > len(s.all)+1 && outcomes[0].Code != event.Duplicate {
		t.Errorf("a retry of an event of the archive: %+v, %v", outcomes, err)
	}
	must(t, n.stop())
	return r, events[:len(events)-1], extended
}

// If only the lost nodes had some events, a recovery fetches them from the archive.
func TestRecover_WithArchive(t *testing.T) {
	for _, version := range []uint32{0, event.ClusterVersionRecovery} {
		s := newSurvivor(t, version)
		fs, all := s.majority(t, len(s.logs), 60)
		a := archived(t, fs)
		r, events, err := s.extend(t, a)
		if err != nil || !reflect.DeepEqual(events, all) || r.Position != uint64(len(all)) || r.Applied != r.Position {
			t.Errorf("version %d: %d events, %+v, %v; want %d", version, len(events), r, err, len(all))
		}
	}
}

// A recovery works with compressed segments on the node and in the archive.
func TestRecover_Packed(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs, all := s.majority(t, len(s.logs), 60)
	for _, fs := range []vfs.FS{fs, s.base} {
		n, err := startNode(fs, 1000)
		must(t, err)
		must(t, errors.Join(n.pack(), n.stop()))
	}
	for _, files := range []vfs.FS{fs, eventlog.Unpacked(fs)} { // as read from an archive, and from a backup
		_, events, err := s.extend(t, archived(t, files))
		if err != nil || !reflect.DeepEqual(events, all) {
			t.Errorf("%d events, %v; want %d", len(events), err, len(all))
		}
	}
}

// An archive that is behind the node adds no events, but proves which ones were committed.
func TestRecover_ArchiveBehind(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	for _, known := range []int{0, 1, len(s.logs) - 5, len(s.logs)} {
		fs, all := s.majority(t, known, 0)
		r, events, err := s.extend(t, archived(t, fs))
		if err != nil || !reflect.DeepEqual(events, s.all) || r.Applied != uint64(max(len(all), len(s.before))) {
			t.Errorf("with %d entries: %d events, %+v, %v", known, len(events), r, err)
		}
	}
}

// If the node and the archive have diverged, the recovery changes nothing, because the operator must choose.
func TestRecover_ArchiveDiverged(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	check := func(fs vfs.FS, common uint64) {
		t.Helper()
		var parted *PartedError
		if _, _, err := s.extend(t, archived(t, fs)); !errors.As(err, &parted) || parted.Common != common || parted.Several {
			t.Errorf("%v, want %d", err, common)
		}
	}
	known := len(s.logs) - 8 // the histories diverge after the node's last applied event
	fs, _ := s.majority(t, known, 1)
	_, same := s.majority(t, known, 0)
	check(fs, uint64(len(same)))
	for _, same := range []int{1, 12, 30} { // diverges in earlier segments
		check(rolledBack(t, same))
	}
}

// A cloned machine has created a second archive. The recovery uses the one that matches the node's events, and fails if both do.
func TestRecover_ArchivesOfCopies(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs, all := s.majority(t, len(s.logs), 60)
	copied, _ := rolledBack(t, 12)
	own, other := archived(t, fs), archived(t, copied)
	for _, archives := range [][]Archived{{own, other}, {other, own}} {
		if _, events, err := s.extend(t, archives...); err != nil || !reflect.DeepEqual(events, all) {
			t.Errorf("%d events, %v; want %d", len(events), err, len(all))
		}
	}
	copied, _ = s.majority(t, len(s.logs)-2, 90) // the copy was made after the node's last applied event
	other = archived(t, copied)
	for _, archives := range [][]Archived{{own, other}, {other, own}} {
		var parted *PartedError
		if _, _, err := s.extend(t, archives...); !errors.As(err, &parted) || !parted.Several {
			t.Errorf("both continue the node's events: %v", err)
		}
	}
}

// The node's Raft log ends with unapplied entries that the other nodes never committed, so they differ from the archive's events.
func TestRecover_ArchiveWithOtherEntries(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs, all := s.majority(t, len(s.logs), 60)
	for range 70 {
		last := s.logs[len(s.logs)-1]
		s.logs = append(s.logs, &raft.Log{Index: last.Index + 1, Term: 6, Data: entry(3).Data}) // retried appends, which add no events
	}
	_, events, err := s.extend(t, archived(t, fs))
	if err != nil || !reflect.DeepEqual(events, all) {
		t.Errorf("%d events, %v; want %d", len(events), err, len(all))
	}
}

// A recovery can use an archive whose first file is missing, because it needs only the later events.
func TestRecover_ArchiveWithoutItsBeginning(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs, all := s.majority(t, len(s.logs), 60)
	a := archived(t, fs)
	must(t, fs.Remove(fs.PathJoin(a.Dir, a.Segments[0].Name)))
	a.Segments[0].Hash = "unknown"
	if _, events, err := s.extend(t, a); err != nil || !reflect.DeepEqual(events, all) {
		t.Errorf("%d events, %v; want %d", len(events), err, len(all))
	}
}

// A recovery uses a corrupt archive up to the corruption.
func TestRecover_ArchiveDamaged(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs, all := s.majority(t, len(s.logs), 60)
	a := archived(t, fs)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, err := BeginRecovery(t.Context(), s.options(clone(s.base, 100, 1)))
	must(t, err)
	if err := r.Extend(ctx, a); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	must(t, r.Close())
	for i := len(a.Segments) - 1; i >= 0 && a.Segments[i].Last > uint64(len(s.all)); i-- {
		path := fs.PathJoin(a.Dir, a.Segments[i].Name)
		b := readFile(t, fs, path)
		for _, missing := range []bool{false, true} {
			if missing {
				must(t, fs.Remove(path))
			} else {
				b[len(b)/2] ^= 1
				must(t, writeFile(fs, path, string(b)))
			}
			_, events, err := s.extend(t, a)
			if damage := (*eventlog.CorruptError)(nil); !errors.As(err, &damage) || damage.File != path {
				t.Errorf("%s: %v", path, err)
			}
			if n := len(events); n < len(s.all) || n >= len(all) || missing && n != max(len(s.all), int(a.Segments[i].Base)-1) || !reflect.DeepEqual(events, all[:n]) {
				t.Errorf("%s, missing: %v: %d events of %d", path, missing, n, len(all))
			}
		}
	}
}
