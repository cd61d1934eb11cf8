package backup

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/offline"
	"cairn/internal/nodeid"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// restoreTo restores testDir with stand-ins for Raft's files.
func restoreTo(fs vfs.FS, data string, o RestoreOptions) (*Restored, error) {
	return Restore(context.Background(), testOptions(fs, data, o))
}

func testOptions(fs vfs.FS, data string, o RestoreOptions) RestoreOptions {
	o.FS, o.Data, o.Now, o.Raft = fs, data, testNow, "127.0.0.1:7071"
	if o.From == "" {
		o.From = testDir
	}
	o.Build = func(dir string) error {
		return errors.Join(writeFile(fs, fs.PathJoin(dir, "raft", "stable.db"), []byte("stable")),
			writeFile(fs, fs.PathJoin(dir, "raft", "wal", "wal-meta.db"), []byte("meta")))
	}
	o.SetTerm = func(path string, term uint64) error { return writeFile(fs, path, fmt.Append(nil, "term ", term)) }
	return o
}

// checkDir runs a full offline check of a restored directory.
func checkDir(fs vfs.FS, data string) error {
	c, err := offline.Check(context.Background(), offline.CheckOptions{FS: fs, Dir: data})
	if err != nil {
		return err
	}
	if len(c.Findings) > 0 || len(c.Skipped) > 0 {
		return fmt.Errorf("found %+v, skipped %v", c.Findings, c.Skipped)
	}
	return nil
}

// checkRestored compares a restored directory with the records of the source node.
func checkRestored(t *testing.T, fs vfs.FS, data string, from []record, r *Restored) {
	t.Helper()
	must(t, checkDir(fs, data))
	if got := string(readFile(t, fs, fs.PathJoin(data, "raft", "stable.db"))); got != "term 1" {
		t.Errorf("the stable store holds %q", got)
	}
	n, err := openData(fs, data)
	must(t, err)
	defer func() { must(t, n.close()) }()
	has, err := n.records()
	must(t, err)
	last := has[len(has)-1].event
	if got := has[:len(has)-1]; !reflect.DeepEqual(got, from[:r.Position]) {
		for i := range got {
			if !reflect.DeepEqual(got[i], from[i]) {
				t.Fatalf("position %d is %+v, want %+v", i+1, got[i], from[i])
			}
		}
		t.Fatalf("it has %d events of %d", len(got), r.Position)
	}
	var restored event.LogRestored
	must(t, json.Unmarshal(last.Data, &restored))
	if last.Type != event.TypeLogRestored || last.Stream != event.StreamLog || restored != (event.LogRestored{LogID: r.Log, From: r.From, Position: r.Position}) {
		t.Errorf("the last event is %+v: %+v", last, restored)
	}
	if r.LastTime != event.FormatTime(from[r.Position-1].event.Time) || r.Left != uint64(len(from))-r.Position {
		t.Errorf("restored %+v", r)
	}
	if n.machine.LogID() != r.Log || n.data.LogID() != r.Log || nodeid.Of(n.data.Server()) != r.NodeID || r.Log == r.From {
		t.Errorf("node %s of log %s, whose state is of %s, want %+v", nodeid.Of(n.data.Server()), n.data.LogID(), n.machine.LogID(), r)
	}
	checkSnapshot(t, fs, n, r)
	// The node deduplicates retries of restored appends, and accepts new ones.
	if r.Position > 4 {
		if o := n.apply(t, testNow(), order(1))[0]; o.Code != event.Duplicate || o.First != 2 || o.Last != 4 {
			t.Errorf("a retry of what the backup holds: %+v", o)
		}
	}
	if o := n.apply(t, testNow(), order(100000))[0]; !o.OK() || o.First != r.Position+2 {
		t.Errorf("an append: %+v", o)
	}
}

// checkSnapshot checks that Raft will start from a snapshot of a single-node cluster.
func checkSnapshot(t *testing.T, fs vfs.FS, n *source, r *Restored) {
	t.Helper()
	store, err := snapshot.NewStore(snapshot.StoreOptions{FS: fs, Dir: n.data.Snapshots(), Images: n.gens,
		VerifySegment: func(string) (string, error) { return "", errors.New("not here") }})
	must(t, err)
	meta, m, err := store.Newest()
	must(t, err)
	index, position := n.machine.Durable()
	want := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(n.data.Server()), Address: "127.0.0.1:7071"}}}
	if meta == nil || meta.Index != index || meta.Term != 1 || m.Position != position || position != r.Position+1 || m.LogID != r.Log || !reflect.DeepEqual(meta.Configuration, want) {
		t.Errorf("snapshot %+v of %+v, durable are %d and %d", meta, m, index, position)
	}
}

// backedUpNode backs up a node with entries 1 to 29. Entry i has positions 4i-2 to 4i+1: an append of three events and an append
// of one.
func backedUpNode(t *testing.T, fs vfs.FS) (*source, []record) {
	t.Helper()
	n := newSource(t, testLogID)
	n.fill(t, 1, 30)
	_, err := runBackup(fs, n)
	must(t, err)
	records, err := n.records()
	must(t, err)
	return n, records
}

func TestRestore_Whole(t *testing.T) {
	fs := vfs.NewMem()
	n, records := backedUpNode(t, fs)
	steps := map[string]bool{}
	r, err := restoreTo(fs, testData, RestoreOptions{NodeID: "phoenix", Progress: func(step string, position, last uint64) {
		steps[step] = true
		if position > last {
			t.Errorf("%s: %d of %d", step, position, last)
		}
	}})
	must(t, err)
	if r.Position != n.last() || r.Left != 0 || r.NodeID != "phoenix" || r.From != testLogID || !steps["verify"] {
		t.Errorf("restored %+v, told of %v", r, steps)
	}
	checkRestored(t, fs, testData, records, r)
	names, err := fs.List("/srv")
	must(t, err)
	if len(names) != 1 {
		t.Errorf("beside the directory stand %v", names)
	}
	if _, err := whole(fs, testDir); err != nil {
		t.Errorf("the backup afterwards: %v", err)
	}
}

func TestRestore_UpTo(t *testing.T) {
	fs := vfs.NewMem()
	_, records := backedUpNode(t, fs)
	for i, tt := range []struct {
		name string
		o    RestoreOptions
		want uint64
	}{
		{"the end of an entry", RestoreOptions{Position: 41}, 41},
		{"the end of an append in the middle of an entry", RestoreOptions{Position: 44}, 44},
		{"the first event of an append", RestoreOptions{Position: 42}, 41},
		{"the middle of an append", RestoreOptions{Position: 43}, 41},
		{"the birth", RestoreOptions{Position: 1}, 1},
		{"beyond the end", RestoreOptions{Position: 1000}, 117},
		{"a time at which events were appended", RestoreOptions{Time: entryTime(10)}, 41},
		{"just before it", RestoreOptions{Time: entryTime(10).Add(-1)}, 37},
		{"a time after all", RestoreOptions{Time: testNow()}, 117},
		{"the position is first", RestoreOptions{Position: 12, Time: entryTime(10)}, 12},
		{"the time is first", RestoreOptions{Position: 60, Time: entryTime(10)}, 41},
	} {
		t.Run(tt.name, func(t *testing.T) {
			data := fmt.Sprint("/srv/", i)
			r, err := restoreTo(fs, data, tt.o)
			must(t, err)
			if r.Position != tt.want {
				t.Errorf("restored up to %d, want %d", r.Position, tt.want)
			}
			checkRestored(t, fs, data, records, r)
		})
	}
	if _, err := restoreTo(fs, testData, RestoreOptions{Time: entryTime(0).Add(-time.Second)}); err == nil || !strings.Contains(err.Error(), "all events of the backup are newer") {
		t.Errorf("got %v", err)
	}
	if _, err := fs.Stat(testData); err == nil {
		t.Error("the directory is there")
	}
}

func TestRestore_RejectsNonEmptyDirectory(t *testing.T) {
	fs := vfs.NewMem()
	backedUpNode(t, fs)
	must(t, snapshot.MakeDir(fs, testData, 0o755))
	must(t, writeFile(fs, testData+"/thesis.txt", []byte("years")))
	if _, err := restoreTo(fs, testData, RestoreOptions{}); !errors.Is(err, datadir.ErrTaken) {
		t.Errorf("got %v", err)
	}
	if _, err := restoreTo(fs, testData+"/thesis.txt", RestoreOptions{}); err == nil {
		t.Error("a file was taken for an empty directory")
	}
	if got := string(readFile(t, fs, testData+"/thesis.txt")); got != "years" {
		t.Errorf("the file holds %q", got)
	}
	must(t, fs.Remove(testData+"/thesis.txt")) // an empty directory is accepted
	_, err := restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	if _, err := restoreTo(fs, testData, RestoreOptions{}); !errors.Is(err, datadir.ErrTaken) {
		t.Errorf("over what was restored: %v", err)
	}
	must(t, checkDir(fs, testData))
}

func TestRestore_RejectsConcurrentRestore(t *testing.T) {
	fs := vfs.NewMem()
	_, records := backedUpNode(t, fs)
	var second error
	r, err := restoreTo(fs, testData, RestoreOptions{Progress: func(string, uint64, uint64) {
		if second == nil {
			_, second = restoreTo(fs, testData, RestoreOptions{})
		}
	}})
	must(t, err)
	if second == nil || !strings.Contains(second.Error(), "is in use by another") {
		t.Errorf("a second one at once: %v", second)
	}
	checkRestored(t, fs, testData, records, r)
}

func TestRestore_DamagedBackup(t *testing.T) {
	fs := crashfs.New()
	n, _ := backedUpNode(t, fs)
	files, err := n.Log(t.Context())
	must(t, err)
	last := len(files.Segments) - 1
	for _, tt := range []struct {
		name  string
		spoil func(fs vfs.FS, log string)
		want  string
	}{
		{"a byte", func(fs vfs.FS, log string) { flip(t, fs, log+files.Segments[2].Name, 999) }, "the backup is damaged: "},
		{"a byte of the last one", func(fs vfs.FS, log string) { flip(t, fs, log+files.Segments[last].Name, 999) }, "the backup is damaged: "},
		{"a missing segment", func(fs vfs.FS, log string) { must(t, fs.Remove(log+files.Segments[1].Name)) }, files.Segments[1].Name},
		{"a short last one", func(fs vfs.FS, log string) {
			b := readFile(t, fs, log+files.Segments[last].Name)
			must(t, writeFile(fs, log+files.Segments[last].Name, b[:len(b)-1]))
		}, "the backup is damaged: "},
		{"a newer segment", func(fs vfs.FS, log string) {
			b := readFile(t, fs, log+files.Segments[0].Name)
			b[8]++ // the format version in the file's header
			binary.LittleEndian.PutUint32(b[60:], crc32.Checksum(b[:60], crc32.MakeTable(crc32.Castagnoli)))
			must(t, writeFile(fs, log+files.Segments[0].Name, b))
		}, eventlog.ErrFormat.Error()},
		{"a byte, and what names it", func(fs vfs.FS, log string) {
			flip(t, fs, log+files.Segments[2].Name, 999)
			flip(t, fs, testDir+"/BACKUP", 0)
		}, "the backup is damaged: "},
		{"no manifest", func(fs vfs.FS, log string) { must(t, fs.Remove(testDir+"/BACKUP")) }, ErrNone.Error()},
		{"a newer manifest", func(fs vfs.FS, log string) {
			must(t, writeFile(fs, testDir+"/BACKUP", []byte(`{"format":5,"future":{}}`)))
		}, "use a newer cairn"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fs := clone(fs)
			tt.spoil(fs, testDir+"/log/")
			_, err := restoreTo(fs, testData, RestoreOptions{})
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			if _, err := fs.Stat(testData); err == nil {
				t.Errorf("%s is there", testData)
			}
		})
	}
	var damage *eventlog.CorruptError
	flip(t, fs, testDir+"/log/"+files.Segments[0].Name, 999)
	if _, err := restoreTo(fs, testData, RestoreOptions{}); !errors.As(err, &damage) || damage.Offset == 0 {
		t.Errorf("got %v, want file and offset", err)
	}
}

// The events before a corrupt byte can be restored, and the result names the corrupt file. A restore beyond it fails and suggests
// a position that works.
func TestRestore_BeforeDamage(t *testing.T) {
	sample.Long(t)
	mem := crashfs.New()
	_, records := backedUpNode(t, mem)
	m, err := Read(mem, testDir)
	must(t, err)
	seed := sample.Seed(t)
	random := rand.New(rand.NewPCG(seed, 7))
	refused, restored, timed := 0, 0, 0
	restore := func(fs vfs.FS, o RestoreOptions, damaged string) error {
		restored++
		data := fmt.Sprint("/srv/restored-", restored)
		r, err := restoreTo(fs, data, o)
		if err != nil {
			return err
		}
		if len(r.Damaged) == 0 || fs.PathBase(r.Damaged[0].File) != damaged {
			t.Errorf("it names %+v, not %s", r.Damaged, damaged)
		}
		checkRestored(t, fs, data, records, r)
		return nil
	}
	for i := range 60 {
		segment := m.Segments[i%len(m.Segments)]
		fs, at := clone(mem), random.IntN(int(segment.Size))
		flip(t, fs, fs.PathJoin(testDir, logName, segment.Name), at)
		what := fmt.Sprintf("byte %d of %s", at, segment.Name)
		if segment.Base > 1 {
			if err := restore(fs, RestoreOptions{Position: segment.Base - 1}, segment.Name); err != nil {
				t.Errorf("%s: before its segment: %v", what, err)
			}
		}
		err := restore(fs, RestoreOptions{}, segment.Name)
		if err == nil { // no event is damaged
			continue
		}
		refused++
		_, advice, _ := strings.Cut(err.Error(), "with --at-position ")
		until, _ := strconv.ParseUint(advice, 10, 64)
		if until+1 < segment.Base {
			t.Errorf("%s: %v", what, err)
		}
		if until == 0 {
			continue
		}
		if err := restore(fs, RestoreOptions{Position: until}, segment.Name); err != nil {
			t.Errorf("%s: up to %d: %v", what, until, err)
		}
		last := records[until-1].event.Time
		if last == records[until].event.Time {
			continue // the corrupt event has the same time
		}
		err = restore(fs, RestoreOptions{Time: time.Unix(0, last)}, segment.Name)
		if err == nil {
			timed++
		} else if inRecord(t, mem, mem.PathJoin(testDir, logName, segment.Name), int64(at)) { // otherwise the event's time may be unreadable
			t.Errorf("%s: up to a time: %v", what, err)
		}
	}
	if refused < 10 || timed < 5 {
		t.Errorf("%d restores were refused, %d up to a time were made", refused, timed)
	}
}

// inRecord reports whether a segment offset is inside an event record.
func inRecord(t *testing.T, fs vfs.FS, path string, at int64) (in bool) {
	t.Helper()
	must(t, eventlog.Dump(fs, path, func(p eventlog.Piece) error {
		in = in || p.Record != nil && p.Offset <= at && at < p.Offset+p.Size
		return nil
	}))
	return in
}

// A corrupt BACKUP manifest loses no events, because segments are self-describing.
func TestRestore_DamagedManifest(t *testing.T) {
	mem := crashfs.New()
	n, records := backedUpNode(t, mem)
	b := readFile(t, mem, testDir+"/BACKUP")
	for name, spoilt := range map[string]string{
		"empty": "", "cut": string(b[:len(b)/2]), "a byte": "x" + string(b[1:]), "another log": strings.Replace(string(b), testLogID, otherLog, 1),
	} {
		fs := clone(mem)
		must(t, writeFile(fs, testDir+"/BACKUP", []byte(spoilt)))
		r, err := restoreTo(fs, testData, RestoreOptions{})
		must(t, err)
		if r.Left != 0 || len(r.Damaged) != 1 || fs.PathBase(r.Damaged[0].File) != "BACKUP" {
			t.Errorf("%s: restored %+v", name, r)
		}
		checkRestored(t, fs, testData, records, r)
		if s, err := runBackup(fs, n); err != nil || s.Copied > 0 {
			t.Errorf("%s: the next backup: %+v, %v", name, s, err)
		}
		if _, err := whole(fs, testDir); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		other := newSource(t, testLogID)
		other.fill(t, 1, 28)
		other.fill(t, 29, 33)
		must(t, writeFile(fs, testDir+"/BACKUP", []byte(spoilt)))
		if _, err := runBackup(fs, other); !errors.Is(err, ErrHistory) {
			t.Errorf("%s: another history: %v", name, err)
		}
	}
}

// After an interrupted backup, a restore uses the previous complete one.
func TestRestore_AfterInterruptedRun(t *testing.T) {
	fs := vfs.NewMem()
	n, records := backedUpNode(t, fs)
	n.fill(t, 30, 60)
	sent := 0
	n.alter = func(_ string, _ int64, b []byte) ([]byte, error) {
		if sent++; sent > 4 {
			return nil, errDown
		}
		return b, nil
	}
	if _, err := runBackup(fs, n); !errors.Is(err, errDown) {
		t.Fatalf("got %v", err)
	}
	r, err := restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	checkRestored(t, fs, testData, records, r)
}

// A restored log can be backed up and restored again.
func TestRestore_OfARestoredLog(t *testing.T) {
	fs := vfs.NewMem()
	backedUpNode(t, fs)
	first, err := restoreTo(fs, testData, RestoreOptions{Position: 50})
	must(t, err)
	n, err := openData(fs, testData)
	must(t, err)
	n.fill(t, 200, 210)
	if _, err := runBackup(fs, n); err == nil || !strings.Contains(err.Error(), "back up into another directory") {
		t.Errorf("into the directory of the log before: %v", err)
	}
	_, err = Run(t.Context(), Options{FS: fs, Dir: "/mnt/second", Nodes: []Node{n}, Now: testNow})
	must(t, err)
	records, err := n.records()
	must(t, err)
	must(t, n.close())
	for i, o := range []RestoreOptions{{From: "/mnt/second"}, {From: "/mnt/second", Position: 60}, {From: "/mnt/second", Position: first.Position + 1}, {From: "/mnt/second", Position: 20}} {
		data := fmt.Sprint("/srv/second-", i)
		r, err := restoreTo(fs, data, o)
		must(t, err)
		if r.From != first.Log {
			t.Errorf("restored %+v, want from %s", r, first.Log)
		}
		checkRestored(t, fs, data, records, r)
	}
}

// A recovery from one node keeps all of that node's events, including those that the old cluster may never have committed. Such events
// count as part of the recovered log, but not of the original log. The test restores to points before, among and after them. Each new
// log must record the last position that it certainly shares with each of the two earlier logs.
func TestRestore_BeforeARecovery(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	version, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest})
	must(t, err)
	n.apply(t, entryTime(0), version)
	n.fill(t, 1, 5)
	_, common := n.machine.Applied()
	n.fill(t, 5, 7)
	_, last := n.machine.Applied()
	n.index++
	must(t, n.machine.Recover(&raft.Log{Index: n.index, Term: 5}, entryTime(7).UnixNano(), event.LogRestored{LogID: otherLog, From: testLogID, Position: common, Recovered: true}))
	n.fill(t, 8, 10)
	_, err = runBackup(fs, n)
	must(t, err)
	for _, tt := range []struct{ until, common uint64 }{{common - 4, common - 4}, {common, common}, {last, common}, {last + 1, last + 1}} {
		data := fmt.Sprint("/srv/until-", tt.until)
		r, err := restoreTo(fs, data, RestoreOptions{Position: tt.until})
		must(t, err)
		n, err := openData(fs, data)
		must(t, err)
		got := n.machine.Ancestors()
		must(t, n.close())
		first, direct := event.Ancestor{Log: testLogID, Position: min(tt.common, common)}, event.Ancestor{Log: otherLog, Position: tt.common}
		if r.From != otherLog || !slices.Equal(got, []event.Ancestor{first, direct}) {
			t.Errorf("until %d of %d: the ancestors are %+v, want %+v and %+v", tt.until, last, got, first, direct)
		}
	}
}

// A restore rejects a node ID that was permanently removed, because that node would exit at startup.
func TestRestore_RemovedNode(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 5)
	removal, err := event.SystemCommand(event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "n3"})
	must(t, err)
	n.apply(t, entryTime(5), removal)
	_, err = runBackup(fs, n)
	must(t, err)
	if _, err := restoreTo(fs, testData, RestoreOptions{NodeID: "n3"}); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("got %v", err)
	}
	_, err = restoreTo(fs, testData, RestoreOptions{NodeID: "n3", Position: 17}) // before the removal
	must(t, err)
}

func TestRestore_Cancelled(t *testing.T) {
	fs := vfs.NewMem()
	backedUpNode(t, fs)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Restore(ctx, RestoreOptions{FS: fs, From: testDir, Data: testData, Now: testNow}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := restoreTo(fs, testData, RestoreOptions{NodeID: "not a name"}); err == nil || !strings.Contains(err.Error(), "node id") {
		t.Errorf("got %v", err)
	}
	if _, err := fs.Stat(testData); err == nil {
		t.Error("the directory is there")
	}
	var missing *datadir.MissingPartError
	o := RestoreOptions{FS: fs, From: testDir, Data: testData, Now: testNow, Build: func(string) error { return nil }, SetTerm: func(string, uint64) error { return nil }}
	if _, err := Restore(t.Context(), o); !errors.As(err, &missing) {
		t.Errorf("without Raft's parts: %v", err)
	}
}

// A restore does not delete sibling directories, even if their names look temporary.
func TestRestore_KeepsItsNeighbours(t *testing.T) {
	fs := vfs.NewMem()
	backedUpNode(t, fs)
	beside := testData + ".restoring/photo"
	must(t, fs.MkdirAll(testData+".restoring", 0o755))
	must(t, writeFile(fs, beside, []byte("a photo")))
	_, err := restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	if got := string(readFile(t, fs, beside)); got != "a photo" {
		t.Errorf("beside it is %q", got)
	}
}

// A recovered log yields to an earlier restore of the same log, which it recognises by the order of their IDs.
func TestRestore_LogIDSortsByTime(t *testing.T) {
	fs := vfs.NewMem()
	backedUpNode(t, fs)
	before := event.NewID()
	r, err := restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	if after := event.NewID(); r.Log <= before || r.Log >= after {
		t.Errorf("got the log ID %s, want one between %s and %s", r.Log, before, after)
	}
}
