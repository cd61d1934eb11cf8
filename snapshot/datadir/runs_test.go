package datadir

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/nodeid"
	"cairn/internal/testutil/crashfs"
)

// openMem opens a directory in memory, made if it is missing.
func openMem(t *testing.T, fs vfs.FS, path string) *Dir {
	t.Helper()
	d, err := Open(fs, path, Options{ID: "n1", Build: fakeBuild(fs)})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// A directory records each start of its node (a run). A copy lacks the later runs, which lets peers detect a rollback.
func TestRuns_DetectRollback(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	begin := func(d *Dir) string {
		t.Helper()
		run, err := d.Begin()
		if err != nil {
			t.Fatal(err)
		}
		return run
	}
	first := begin(d)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := vfs.Clone(fs, fs, "/data", "/copy"); err != nil {
		t.Fatal(err)
	}
	d = openMem(t, fs, "/data")
	defer d.Close()
	second := begin(d)
	for _, run := range []string{first, second} {
		if !d.Knows(run) {
			t.Errorf("run %s is not known", run)
		}
	}
	c := openMem(t, fs, "/copy")
	defer c.Close()
	if !c.Knows(first) || c.Knows(second) {
		t.Error("the copy takes a run after it for its own")
	}
	if other := begin(c); d.Knows(other) || c.Knows(second) {
		t.Errorf("%s and %s are taken for one run", other, second)
	}
	for _, no := range []string{"", "0-", "x", "3-" + second, "-1-a"} {
		if d.Knows(no) {
			t.Errorf("run %q is known", no)
		}
	}
}

// The list of recorded node starts is bounded. Starts older than the list are assumed to be known.
func TestRuns_Bounded(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	defer d.Close()
	d.runs.Last = 10 * maxRuns
	for i := range maxRuns {
		d.runs.Runs = append(d.runs.Runs, fmt.Sprint(i))
	}
	run, err := d.Begin()
	if err != nil || len(d.runs.Runs) != maxRuns {
		t.Fatalf("%d runs are kept: %v", len(d.runs.Runs), err)
	}
	if !d.Knows("17-long-ago") || !d.Knows(run) || d.Knows(fmt.Sprintf("%d-another", 10*maxRuns)) {
		t.Error("old runs are not known, or others are")
	}
}

func TestMet_Survives(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	if err := d.Meet(map[string]nodeid.Meeting{"n2~1": {Run: "4-a", Reached: 17}}); err != nil {
		t.Fatal(err)
	}
	renewed := nodeid.NewServer(d.Server())
	if err := d.Renew(renewed); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openMem(t, fs, "/data")
	defer d.Close()
	if got := d.Met("n2~1"); got != (nodeid.Meeting{Run: "4-a", Reached: 17}) {
		t.Errorf("met as %+v", got)
	}
	if got := d.Met("n3"); got != (nodeid.Meeting{}) {
		t.Errorf("a server that it never met was met as %+v", got)
	}
	if d.Server() != renewed {
		t.Errorf("server %s, want %s", d.Server(), renewed)
	}
}

// A corrupt record of the node's starts is treated as empty, so the peers' records take precedence.
func TestRuns_Damaged(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	run, err := d.Begin()
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"{", `{"last":1,"runs":["a","b"]}`} {
		f, err := fs.Create("/data/"+runsFile, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		d = openMem(t, fs, "/data")
		if d.Knows(run) {
			t.Errorf("%s: the run is known", text)
		}
		if _, err := d.Begin(); err != nil {
			t.Error(err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestUpgrade_Remembered(t *testing.T) {
	mem := crashfs.New()
	newDir(t, mem, fake(mem))
	d, err := Open(mem, "/srv/data", Options{})
	must(t, err)
	if b := d.Upgrade(); b != nil {
		t.Errorf("a new directory notes %s", b)
	}
	must(t, d.SetUpgrade([]byte(`{"held":2}`)))
	again, err := Open(mem.CrashClone(vfs.CrashCloneCfg{}), "/srv/data", Options{})
	must(t, err)
	if got := string(again.Upgrade()); got != `{"held":2}`+"\n" {
		t.Errorf("after a crash it notes %q", got)
	}
}
