package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/crashfs"
	eventlog "cairn/log"
	"cairn/snapshot"
)

func TestRun_FirstAndIncremental(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 30)
	first, err := runBackup(fs, n)
	must(t, err)
	total := int64(0)
	for _, s := range first.Segments {
		total += s.Size
	}
	sent, _ := n.sent()
	if len(first.Segments) < 5 || first.Position != n.last() || first.EventsBefore != 0 || first.Copied != len(first.Segments) ||
		first.CopiedBytes != total || sent != total || first.Kept != 0 || first.Log != testLogID || first.Taken != "2026-06-07T08:09:10Z" {
		t.Errorf("the first backup: %+v, %d bytes were sent", first, sent)
	}
	m, err := whole(fs, testDir)
	must(t, err)
	if m.Position != first.Position || !slices.Equal(m.Segments, first.Segments) {
		t.Errorf("the directory holds %+v", m)
	}

	again, err := runBackup(fs, n)
	must(t, err)
	if sent, pieces := n.sent(); again.Copied != 0 || again.CopiedBytes != 0 || again.Kept != len(first.Segments) || sent != 0 {
		t.Errorf("nothing is new, but it copied %+v: %v", again, pieces)
	}

	// The next run fetches only the rest of the last segment and the new segments.
	n.fill(t, 30, 45)
	next, err := runBackup(fs, n)
	must(t, err)
	last := first.Segments[len(first.Segments)-1]
	sent, pieces := n.sent()
	want := -last.Size
	for _, s := range next.Segments[len(first.Segments)-1:] {
		want += s.Size
	}
	if sent != want || next.CopiedBytes != want || pieces[0] != fmt.Sprintf("%s@%d", last.Name, last.Size) ||
		next.Kept != len(first.Segments)-1 || next.EventsBefore != first.Position || next.Position != n.last() {
		t.Errorf("the next one copied %d bytes, want %d: %v, %+v", sent, want, pieces, next)
	}
	if _, err := whole(fs, testDir); err != nil {
		t.Error(err)
	}
	names, err := fs.List(testDir)
	must(t, err)
	if slices.Sort(names); !slices.Equal(names, []string{"BACKUP", "LOCK", "log"}) {
		t.Errorf("the directory holds %v", names)
	}
}

var errNoRight = errors.New("the token lacks a right")

// refusingNode is a node that rejects requests for lack of a permission.
type refusingNode struct {
	*source
	asked int
}

func (n *refusingNode) Log(context.Context) (api.LogFiles, error) {
	n.asked++
	return api.LogFiles{}, errNoRight
}

func TestRun_Refuses(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 20)
	before, err := runBackup(fs, n)
	must(t, err)
	other := newSource(t, otherLog)
	other.fill(t, 1, 30)
	shorter := newSource(t, testLogID)
	shorter.fill(t, 1, 10)
	gap := newSource(t, testLogID)
	gap.fill(t, 1, 30)
	gap.lie = func(f *api.LogFiles) { f.Segments = slices.Delete(f.Segments, 2, 3) }
	outside := newSource(t, testLogID)
	outside.fill(t, 1, 30)
	outside.lie = func(f *api.LogFiles) { f.Segments[0].Name = "../../etc/passwd" }
	empty := newSource(t, testLogID)
	empty.lie = func(f *api.LogFiles) { *f = api.LogFiles{Log: testLogID} }
	for want, n := range map[string]*source{
		"has log " + otherLog:              other,
		"the cluster has only":             shorter,
		"does not follow the previous one": gap,
		"is not the segment of":            outside,
		"there is nothing to back up":      empty,
		"list the log's files: connection": {down: true},
	} {
		if _, err := runBackup(fs, n); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if m, err := whole(fs, testDir); err != nil || m.Position != before.Position {
		t.Errorf("the directory holds %+v, %v", m, err)
	}
	_, err = Run(t.Context(), Options{FS: fs, Dir: testDir, Nodes: []Node{shorter}, Now: testNow, Stopped: true})
	if err == nil || !strings.Contains(err.Error(), "it was behind, and nothing is lost") {
		t.Errorf("a stopped node with less than the backup: %v", err)
	}
	bad := newSource(t, testLogID)
	bad.lie = func(f *api.LogFiles) { f.Log = "../.." }
	if _, err := runBackup(vfs.NewMem(), bad); err == nil || !strings.Contains(err.Error(), "is not the id of a log") {
		t.Errorf("got %v", err)
	}
	refusing := new(refusingNode)
	_, err = Run(t.Context(), Options{FS: fs, Dir: testDir, Nodes: []Node{refusing, refusing}, Now: testNow, Patience: time.Minute, Final: func(err error) bool { return errors.Is(err, errNoRight) }})
	if refusing.asked != 1 || !errors.Is(err, errNoRight) || errors.Is(err, ErrNotListed) {
		t.Errorf("asked %d times without the right to back up: %v", refusing.asked, err)
	}
	if _, err := runBackup(vfs.NewMem()); err == nil || !strings.Contains(err.Error(), "no node to copy from") {
		t.Errorf("got %v", err)
	}
}

// After an interrupted backup, the next one fetches only the missing bytes.
func TestRun_ResumesAfterInterruption(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 40)
	files, err := n.Log(t.Context())
	must(t, err)
	total := int64(0)
	for _, s := range files.Segments {
		total += s.Size
	}
	broken := files.Segments[3].Name
	n.alter = func(name string, offset int64, b []byte) ([]byte, error) {
		switch {
		case name != broken:
			return b, nil
		case offset == 0:
			return b[:1000], io.ErrUnexpectedEOF
		}
		return nil, errDown
	}
	if _, err := runBackup(fs, n); !errors.Is(err, errDown) {
		t.Fatalf("got %v", err)
	}
	if _, err := Read(fs, testDir); !errors.Is(err, ErrNone) {
		t.Errorf("there is a backup: %v", err)
	}
	first, _ := n.sent()
	n.alter = nil
	s, err := runBackup(fs, n)
	must(t, err)
	second, pieces := n.sent()
	if first+second != total || s.CopiedBytes != second || s.Kept < 3 || s.Copied+s.Kept != len(files.Segments) || !slices.Contains(pieces, broken+"@1000") {
		t.Errorf("%d and then %d bytes were sent for %d: %v, %+v", first, second, total, pieces, s)
	}
	if _, err := whole(fs, testDir); err != nil {
		t.Error(err)
	}
}

// A backup does not reuse leftover files of another log, even if their sizes and positions match.
func TestRun_LeftoversOfAnotherLog(t *testing.T) {
	for _, at := range []string{"arriving", "in place"} {
		fs, n, other := vfs.NewMem(), newSource(t, testLogID), newSource(t, otherLog)
		n.fill(t, 1, 3)
		other.fill(t, 1, 3)
		files, err := other.Log(t.Context())
		must(t, err)
		path := fs.PathJoin(testDir, logName, files.Segments[0].Name)
		if at == "arriving" {
			path = fs.PathJoin(testDir, incomingName, otherLog, files.Segments[0].Name+partSuffix)
		}
		body, err := other.Segment(t.Context(), files.Segments[0].Name, 0, files.Segments[0].Size)
		must(t, err)
		b, err := io.ReadAll(body)
		must(t, err)
		must(t, snapshot.MakeDir(fs, fs.PathDir(path), 0o755))
		must(t, writeFile(fs, path, b))
		s, err := runBackup(fs, n)
		must(t, err)
		if mine, _ := n.sent(); mine != s.Segments[0].Size {
			t.Errorf("%s: %d bytes of %d came from the node", at, mine, s.Segments[0].Size)
		}
		if _, err := restoreTo(fs, testData, RestoreOptions{}); err != nil {
			t.Errorf("%s: %v", at, err)
		}
	}
}

// If one node sends corrupt or truncated data, the backup fetches it from another node.
func TestRun_FallsBackToAnotherNode(t *testing.T) {
	for name, alter := range map[string]func(string, int64, []byte) ([]byte, error){
		"damaged": func(_ string, _ int64, b []byte) ([]byte, error) {
			b[len(b)/2] ^= 1
			return b, nil
		},
		"ends":      func(_ string, _ int64, b []byte) ([]byte, error) { return b[:len(b)/3], nil },
		"falls off": func(_ string, _ int64, b []byte) ([]byte, error) { return b[:len(b)/3], errDown },
	} {
		t.Run(name, func(t *testing.T) {
			fs, bad, good := vfs.NewMem(), newSource(t, testLogID), newSource(t, testLogID)
			bad.fill(t, 1, 30)
			good.fill(t, 1, 30)
			bad.alter = alter
			s, err := runBackup(fs, bad, good)
			must(t, err)
			if sent, _ := good.sent(); sent == 0 || s.Position != good.last() {
				t.Errorf("%d bytes came from the good node, %+v", sent, s)
			}
			if _, err := whole(fs, testDir); err != nil {
				t.Error(err)
			}
			if name != "damaged" {
				return
			}
			var damage *eventlog.CorruptError
			if _, err := runBackup(vfs.NewMem(), bad); !errors.As(err, &damage) {
				t.Errorf("with the bad node alone: %v", err)
			}
		})
	}
}

// The node that lists the files dies; another one sends them.
func TestRun_NodeDies(t *testing.T) {
	fs, a, b := vfs.NewMem(), newSource(t, testLogID), newSource(t, testLogID)
	a.fill(t, 1, 30)
	b.fill(t, 1, 30)
	a.lie = func(*api.LogFiles) { a.down = true }
	s, err := runBackup(fs, a, b)
	must(t, err)
	if sent, _ := b.sent(); sent != s.CopiedBytes {
		t.Errorf("%d of %d bytes came from the one that lives", sent, s.CopiedBytes)
	}
	if _, err := runBackup(fs, a, b); err != nil {
		t.Errorf("the first of two nodes is down: %v", err)
	}
}

// laggard is a node that is too far behind to list the files. It counts the requests for segments.
type laggard struct{ asked atomic.Int32 }

func (*laggard) Log(context.Context) (api.LogFiles, error) { return api.LogFiles{}, errDown }

func (l *laggard) Segment(context.Context, string, int64, int64) (io.ReadCloser, error) {
	l.asked.Add(1)
	return nil, errDown
}

func (l *laggard) StoredSegment(context.Context, string, int64) (io.ReadCloser, bool, error) {
	l.asked.Add(1)
	return nil, false, errDown
}

// Each failed download costs a pause, so a backup does not ask a lagging node for every segment first.
func TestRun_SkipsLaggingNode(t *testing.T) {
	current := newSource(t, testLogID)
	current.fill(t, 1, 30)
	behind := &laggard{}
	_, err := runBackup(vfs.NewMem(), behind, current)
	must(t, err)
	if n := behind.asked.Load(); n != 0 {
		t.Errorf("the lagging node was asked for %d segments, want none", n)
	}
}

func TestRun_RejectsConcurrentRun(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 10)
	var second error
	n.lie = func(*api.LogFiles) {
		n.lie = nil
		_, second = runBackup(fs, n)
	}
	_, err := runBackup(fs, n)
	must(t, err)
	if second == nil || !strings.Contains(second.Error(), "is in use by another") {
		t.Errorf("a second run at once: %v", second)
	}
	_, err = runBackup(fs, n) // the lock is free again
	must(t, err)
}

// Only lock contention is reported as "in use", not other locking errors.
func TestRun_CantLock(t *testing.T) {
	n := newSource(t, testLogID)
	for cause, inUse := range map[error]bool{
		syscall.EAGAIN: true, syscall.EACCES: true, syscall.ENOLCK: false, syscall.ENOTSUP: false, syscall.ENOSYS: false,
		&os.PathError{Op: "open", Path: testDir, Err: syscall.EROFS}: false, &os.PathError{Op: "open", Path: testDir, Err: syscall.EACCES}: false,
		&os.PathError{Op: "open", Path: testDir, Err: syscall.ENOSPC}: false,
	} {
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpLock {
				return cause
			}
			return nil
		}))
		if _, err := runBackup(fs, n); !errors.Is(err, cause) || strings.Contains(err.Error(), "in use") != inUse {
			t.Errorf("%v: got %v", cause, err)
		}
	}
}

// A backup fetches any missing or corrupt segment again, even without new events.
func TestRun_RefetchesCorruptSegment(t *testing.T) {
	mem, n := crashfs.New(), newSource(t, testLogID)
	n.fill(t, 1, 30)
	s, err := runBackup(mem, n)
	must(t, err)
	for i, segment := range s.Segments {
		for name, spoil := range map[string]func(fs vfs.FS, path string){
			"lost":    func(fs vfs.FS, path string) { must(t, fs.Remove(path)) },
			"damaged": func(fs vfs.FS, path string) { flip(t, fs, path, int(segment.Size)*2/3) },
			"cut":     func(fs vfs.FS, path string) { must(t, writeFile(fs, path, readFile(t, fs, path)[:segment.Size/2])) },
			"empty":   func(fs vfs.FS, path string) { must(t, writeFile(fs, path, nil)) },
		} {
			fs := clone(mem)
			n.sent()
			spoil(fs, fs.PathJoin(testDir, logName, segment.Name))
			again, err := runBackup(fs, n)
			must(t, err)
			if sent, pieces := n.sent(); again.Copied != 1 || again.Kept != len(s.Segments)-1 || sent != again.CopiedBytes || !strings.HasPrefix(pieces[0], segment.Name) {
				t.Errorf("segment %d is %s: copied %+v, %v", i, name, again, pieces)
			}
			if _, err := whole(fs, testDir); err != nil {
				t.Errorf("segment %d was %s: %v", i, name, err)
			}
		}
	}
}

// After a disk rollback, a cluster reuses positions for different events. A new backup must not overwrite the copy of the
// original events, however long the new history is.
func TestRun_AnotherHistory(t *testing.T) {
	mem, n := crashfs.New(), newSource(t, testLogID)
	n.fill(t, 1, 30)
	before, err := runBackup(mem, n)
	must(t, err)
	end := before.Segments[len(before.Segments)-1]
	first := int(end.Base+2)/4 + 1 // the first entry that is entirely in the last segment
	if first > 28 {
		t.Fatalf("the last segment begins with entry %d", first)
	}
	for name, tt := range map[string]struct{ parted, last int }{
		"as long":                            {29, 30},
		"as long, and the end is the same":   {first, 30},
		"longer":                             {29, 31},
		"longer, and the end was the same":   {first, 31},
		"sealed by now":                      {first, 45},
		"parted in a segment that is sealed": {5, 30},
	} {
		for _, old := range []bool{false, true} { // older nodes report no EndHash
			t.Run(fmt.Sprint(name, ", old node: ", old), func(t *testing.T) {
				fs, other := clone(mem), newSource(t, testLogID)
				other.fill(t, 1, tt.parted)
				c := order(tt.parted)
				c.Append.Events[1].Data[5] ^= 1 // changes a digit, so the JSON stays valid
				other.apply(t, entryTime(tt.parted), c, visit(tt.parted))
				other.fill(t, tt.parted+1, tt.last)
				if old {
					other.lie = func(f *api.LogFiles) { f.EndHash = "" }
				}
				if _, err := runBackup(fs, other); !errors.Is(err, ErrHistory) || !strings.Contains(err.Error(), "back up into another directory") {
					t.Errorf("got %v", err)
				}
				if m, err := whole(fs, testDir); err != nil || !slices.Equal(m.Segments, before.Segments) {
					t.Errorf("the directory holds %+v, %v", m, err)
				}
				n.sent()
				if s, err := runBackup(fs, n); err != nil || s.Copied > 0 {
					t.Errorf("the right one: %+v, %v", s, err)
				}
			})
		}
	}
}

// Backups also work with older nodes that report no hash for the unsealed segment.
func TestRun_OldNode(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.lie = func(f *api.LogFiles) { f.EndHash = "" }
	from := 1
	for _, until := range []int{20, 20, 21, 40} {
		n.fill(t, from, until)
		from = until
		_, err := runBackup(fs, n)
		must(t, err)
		if m, err := whole(fs, testDir); err != nil || m.Position != n.last() {
			t.Errorf("%d entries: %+v, %v", until, m, err)
		}
	}
}

func TestRun_Parallel(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 40)
	var p snapshot.Progress
	s, err := Run(t.Context(), Options{FS: fs, Dir: testDir, Nodes: []Node{n}, Now: testNow, Progress: &p})
	must(t, err)
	if p.Fetched.Load() != s.CopiedBytes || p.Total.Load() != s.CopiedBytes {
		t.Errorf("progress says %d of %d, %d were copied", p.Fetched.Load(), p.Total.Load(), s.CopiedBytes)
	}
	if _, err := whole(fs, testDir); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, Options{FS: vfs.NewMem(), Dir: testDir, Nodes: []Node{n}, Now: testNow}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want that it was cancelled", err)
	}
}

func TestRead_Refuses(t *testing.T) {
	const one = `{"format":1,"log":"` + testLogID + `","position":5,"taken":"","segments":[{"name":"00000000000000000001.seg","base":1,"last":5,"size":9,"hash":""}]}`
	fs := vfs.NewMem()
	must(t, fs.MkdirAll(testDir, 0o755))
	must(t, writeFile(fs, testDir+"/BACKUP", []byte(one)))
	_, err := Read(fs, testDir)
	must(t, err)
	for want, b := range map[string]string{
		"has format 5, but this program supports formats up to 4: use a newer cairn": `{"format":5,"pieces":[]}`,
		"has format 0":                         `{}`,
		"unexpected end":                       one[:40],
		"unknown field":                        strings.Replace(one, "taken", "token", 1),
		"is not the id of a log":               strings.Replace(one, testLogID, "x", 1),
		"is not the segment of position 1":     strings.Replace(one, "01.seg", "02.seg", 1),
		"does not follow":                      strings.Replace(one, `"size":9`, `"size":0`, 1),
		"its segments end at position 5":       strings.Replace(one, `"position":5`, `"position":6`, 1),
		"is not sealed and not the last":       strings.Replace(one, `]}`, `,{"name":"00000000000000000006.seg","base":6,"last":7,"size":9,"hash":""}]}`, 1),
		"its segments end at position 0, not ": `{"format":1,"log":"` + testLogID + `","position":0,"taken":"","segments":[]}`,
	} {
		must(t, writeFile(fs, testDir+"/BACKUP", []byte(b)))
		if _, err := Read(fs, testDir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A backup or restore checks for free space before it copies anything.
func TestInsufficientDiskSpace(t *testing.T) {
	mem, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 30)
	files, err := n.Log(t.Context())
	must(t, err)
	needed := int64(0)
	for _, s := range files.Segments {
		needed += s.Size
	}
	setFree := func(free int64) {
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 1 << 50})
	}
	setFree(needed - 1)
	var full *snapshot.SpaceError
	if _, err := runBackup(mem, n); !errors.As(err, &full) || full.Needed != needed {
		t.Fatalf("Run = %v, %d bytes are needed", err, needed)
	}
	if sent, _ := n.sent(); sent > 0 {
		t.Errorf("%d bytes were sent", sent)
	}
	packed := vfs.NewMem()
	packed.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(needed - 1), TotalBytes: 1 << 50})
	n.lie = func(f *api.LogFiles) { f.Stored = needed - 1 }
	if _, err := runBackup(packed, n); err != nil {
		t.Errorf("there is room for packed segments, but Run = %v", err)
	}
	n.lie = nil
	setFree(needed) // a small backup fits on a small disk
	_, err = runBackup(mem, n)
	must(t, err)
	setFree(1)
	if _, err := runBackup(mem, n); err != nil {
		t.Errorf("nothing is new, but Run = %v", err)
	}
	if _, err := restoreTo(mem, testData, RestoreOptions{}); !errors.As(err, &full) || full.Needed < needed {
		t.Errorf("Restore = %v, at least %d bytes are needed", err, needed)
	}
	if _, err := mem.Stat(testData); err == nil {
		t.Error("the restore has left something")
	}
	setFree(1 << 40)
	if _, err := restoreTo(mem, testData, RestoreOptions{}); err != nil {
		t.Error(err)
	}
}

// A recovered log has segments with different log IDs. Its backup uses a newer format, so that older releases reject it.
func TestRun_RecoveredLog(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 30)
	s, err := runBackup(fs, n)
	must(t, err)
	if s.Format != manifestFormat {
		t.Errorf("format %d before", s.Format)
	}
	must(t, n.machine.Recover(&raft.Log{Index: n.index + 1, Term: 9}, testNow().UnixNano(), event.LogRestored{LogID: otherLog, From: testLogID, Position: n.last(), Recovered: true}))
	fs = vfs.NewMem() // the old log's backup directory would reject the new log
	s, err = runBackup(fs, n)
	must(t, err)
	if s.Format != successionFormat || s.Log != otherLog {
		t.Errorf("format %d of log %s", s.Format, s.Log)
	}
	c, err := check(fs, testDir)
	if err != nil || len(c.Findings) > 0 {
		t.Errorf("found %+v, %v", c, err)
	}
	_, err = restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
}

// A backup does not delete unrelated files.
func TestRun_KeepsUnrelatedFiles(t *testing.T) {
	fs := vfs.NewMem()
	photo := testDir + "/incoming/photo"
	must(t, fs.MkdirAll(testDir+"/incoming", 0o755))
	must(t, writeFile(fs, photo, []byte("a photo")))
	if _, err := runBackup(fs, newSource(t, testLogID)); err == nil || !strings.Contains(err.Error(), "such as incoming/photo: use another directory") {
		t.Errorf("got %v", err)
	}
	if names, err := fs.List(testDir); err != nil || len(names) != 1 || len(readFile(t, fs, photo)) == 0 {
		t.Errorf("it has left %v, %v", names, err)
	}
}

// A node's log directory resembles a backup directory, but is rejected as a destination.
func TestRun_RefusesANodesLog(t *testing.T) {
	n, mem := newSource(t, testLogID), vfs.NewMem()
	n.fill(t, 1, 5)
	must(t, snapshot.CreateImages(mem, "/data/logs/main"))
	_, err := Run(t.Context(), Options{FS: mem, Dir: "/data/logs/main/gen-000001", Nodes: []Node{n}, Now: testNow})
	if err == nil || !strings.Contains(err.Error(), "has the log of a node") {
		t.Errorf("got %v", err)
	}
}

// leaderlessNode responds with an error after five seconds.
type leaderlessNode struct {
	*source
	asked int
}

func (n *leaderlessNode) Log(context.Context) (api.LogFiles, error) {
	n.asked++
	time.Sleep(5 * time.Second)
	return api.LogFiles{}, errors.New("it knows no leader")
}

// The first attempt counts towards the patience.
func TestRun_Patience(t *testing.T) {
	for patience, want := range map[time.Duration]int{3 * time.Second: 1, 10 * time.Second: 2} {
		synctest.Test(t, func(t *testing.T) {
			n := new(leaderlessNode)
			_, err := Run(t.Context(), Options{FS: vfs.NewMem(), Dir: testDir, Nodes: []Node{n}, Now: testNow, Patience: patience})
			if !errors.Is(err, ErrNotListed) || n.asked != want {
				t.Errorf("patience %s: got %v after %d attempts, want ErrNotListed after %d", patience, err, n.asked, want)
			}
		})
	}
}
