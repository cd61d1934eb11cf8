package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// archived waits until an archive has a position of the newest log in it.
func archived(t *testing.T, place string, position uint64) {
	t.Helper()
	var logs []archive.Summary
	var err error
	eventually.TrueOr(t, func() bool {
		logs, err = archive.Logs(t.Context(), place)
		return err == nil && logs[0].Position >= position
	}, func() string { return fmt.Sprintf("position %d is not archived: %+v, %v", position, logs, err) })
}

// The only surviving node was down while the others accepted appends. The recovery fetches those events from the archive recorded
// in its data directory.
func TestRecover_FromTheArchive(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place := t.TempDir()
	c := newCluster(t, 3, "-archive", place)
	c.up()
	survivor := c.nodes[0]
	lost := c.others(survivor)
	appendUntil(t, c.nodes, "s", "before")
	survivor.stop()
	want := []string{"before"}
	for i := range 5 {
		want = append(want, fmt.Sprint(i))
		appendUntil(t, lost, "s", want[len(want)-1])
	}
	archived(t, place, max(lost[0].head(), lost[1].head()))
	for _, p := range lost {
		p.kill()
		must(t, os.RemoveAll(p.dir))
	}
	old := filepath.Join(t.TempDir(), "old")
	must(t, copyData(old, survivor.dir))
	must(t, os.Rename(place, place+".away"))
	if out, ok := survivor.cairn("recover", "--data", survivor.dir, "--yes"); ok || !strings.Contains(out, "nothing was changed") || !strings.Contains(out, "--archive none") {
		t.Errorf("without its archive: it succeeded: %v\n%s", ok, out)
	}
	must(t, os.Rename(place+".away", place))
	files, err := filepath.Glob(filepath.Join(place, "*", "recent", "*.seg"))
	must(t, err)
	last := files[len(files)-1]
	whole, err := os.ReadFile(last)
	must(t, err)
	must(t, os.WriteFile(last, whole[:len(whole)/2], 0o600))
	if out, ok := survivor.cairn("recover", "--data", survivor.dir, "--yes"); ok || !strings.Contains(out, "nothing was changed, because the archive is corrupt") {
		t.Errorf("with a damaged archive: it succeeded: %v\n%s", ok, out)
	}
	must(t, os.WriteFile(last, whole, 0o600))
	if out, ok := survivor.cairn("recover", "--data", survivor.dir, "--yes", "-o", "text"); !ok || !strings.Contains(out, "the archive adds ") || !strings.Contains(out, "permanently lost: events that these nodes may have acknowledged after ") {
		t.Fatalf("it succeeded: %v\n%s", ok, out)
	} else if !strings.Contains(out, "adopt-archive "+place+"/") {
		t.Errorf("the output does not say how to adopt the archive:\n%s", out)
	}
	for _, p := range c.nodes {
		p.start()
	}
	c.ready()
	if got := lost[0].ids("s", survivor.head()); !slices.Equal(got, want) {
		t.Errorf("it has %v, acknowledged were %v", got, want)
	}

	// Recovering another old directory reports the earlier recovery, even when all of its nodes are down.
	archived(t, place, survivor.head())
	for _, p := range c.nodes {
		p.kill()
	}
	out, ok := survivor.cairn("restore", place, "--data", filepath.Join(t.TempDir(), "copy"))
	if want := "restore its original instead, with '--log " + filepath.Base(filepath.Dir(filepath.Dir(last))); !ok || !strings.Contains(out, want) {
		t.Errorf("a restore of the log that was never adopted: success is %v, want true and the warning %q:\n%s", ok, want, out)
	}
	without := filepath.Join(t.TempDir(), "without")
	must(t, copyData(without, old))
	if out, ok := survivor.cairn("recover", "--data", without, "--yes", "--archive", "none", "-o", "text"); !ok || !strings.Contains(out, "adopt-archive ARCHIVE/") {
		t.Errorf("with --archive none: success is %v, want true and a placeholder for the archive:\n%s", ok, out)
	}
	if out, ok := survivor.cairn("recover", "--data", old, "--yes"); !ok || !strings.Contains(out, "the cluster was restored or recovered before, as "+place) {
		t.Errorf("an old directory: it succeeded: %v\n%s", ok, out)
	}
}

// A single node was reverted to an older copy. It is intact, but its recorded archive adds the events that it lacks.
func TestRecover_SingleNodeFromTheArchive(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place := t.TempDir()
	c := newCluster(t, 1, "-archive", place)
	c.up()
	p := c.nodes[0]
	appendUntil(t, c.nodes, "s", "before")
	p.stop()
	old := filepath.Join(t.TempDir(), "old")
	must(t, copyData(old, p.dir))
	c.up()
	appendUntil(t, c.nodes, "s", "after")
	head := p.head()
	p.stop()
	archived(t, place, head)

	expect := func(location string, wantOK bool, want string) {
		t.Helper()
		args := []string{"recover", "--data", p.dir, "--yes", "-o", "text"}
		if location != "" {
			args = append(args, "--archive", location)
		}
		out, ok := p.cairn(args...)
		if ok != wantOK || !strings.Contains(out, want) {
			t.Fatalf("--archive %s: success is %t, want %t and %q:\n%s", location, ok, wantOK, want, out)
		}
	}
	expect(place, true, "is already the only member")
	must(t, os.RemoveAll(p.dir))
	must(t, copyData(p.dir, old))
	expect("none", true, "is already the only member")
	expect(t.TempDir(), false, "nothing was changed")
	must(t, os.Rename(place, place+".away"))
	expect("", true, "could not be compared with its archive")
	must(t, os.Rename(place+".away", place))

	// Once the node has found that the archive is ahead, it is never told to start as it is.
	p.start()
	eventually.True(t, "the node to report that its archive is ahead", func() bool {
		a, err := p.get("/readyz")
		return err == nil && strings.Contains(string(a.body), "has events that it lacks")
	})
	p.signal(syscall.SIGTERM)
	p.waitExit()
	must(t, os.Rename(place, place+".away"))
	expect("", false, "nothing was changed")
	must(t, os.Rename(place+".away", place))
	ahead := filepath.Join(t.TempDir(), "ahead")
	must(t, copyData(ahead, p.dir))

	expectEvents := func(want ...string) {
		t.Helper()
		c.up()
		appendUntil(t, c.nodes, "s", "recovered")
		if got := p.ids("s", p.head()); !slices.Equal(got, want) {
			t.Errorf("events = %v, want %v", got, want)
		}
		p.stop()
	}
	expect("", true, "is now a new cluster")
	expect("", true, "is already the only member")
	expect(place, true, "is already the only member")
	expectEvents("before", "after", "recovered")

	must(t, os.RemoveAll(p.dir))
	must(t, copyData(p.dir, ahead))
	expect("none", true, "is now a new cluster")
	expect("none", true, "is already the only member")
	expectEvents("before", "recovered")
}

// The documented procedure returns a running cluster to an earlier time. An erasure and a second restore then need no --log.
func TestRestore_PointInTime(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place := t.TempDir()
	c := newCluster(t, 3, "-archive", place)
	c.up()
	appendUntil(t, c.nodes, "s", "before")
	at := time.Now().UTC().Format(time.RFC3339Nano)
	appendUntil(t, c.nodes, "s", "discarded")
	archived(t, place, c.leader().head())
	logs, err := archive.Logs(t.Context(), place)
	must(t, err)

	o := newOperator(t, "recovery.md", "Restore to a point in time", "/mnt/archive", place, "2026-05-04T12:00:00Z", at, "OLD-LOG", logs[0].Log)
	o.env = append(o.env, "CAIRN_ARCHIVE="+place) // as set in node.env
	first := c.nodes[0]
	o.service("stop")
	move := o.next("mv")
	for _, p := range c.nodes {
		p.stop()
		o.does(p, move, "", "")
	}
	screen, ok := o.run(first, o.next("cairn restore"), "")
	advice := regexp.MustCompile(`run '(?:sudo )?(cairn cluster adopt-archive .*/(.*))',`).FindStringSubmatch(screen)
	if !ok || advice == nil {
		t.Fatalf("the restore has failed, or does not say how to adopt the archive:\n%s", screen)
	}
	o.places = append(o.places, "NEW-LOG", advice[2])
	o.reads(first, screen)
	o.service("start")
	first.start()
	first.waitReady()
	o.service("start")
	for _, p := range c.nodes[1:] {
		p.start()
	}
	c.ready()
	o.sees(first, o.next("cairn cluster status"), "3 of 3 voters alive")

	if documented := o.here(first, o.next("cairn cluster adopt-archive")); documented != advice[1] {
		t.Errorf("the restore advises %q, but the manual %q", advice[1], documented)
	}
	o.does(first, advice[1], "", "adopted")
	o.does(first, o.next("cairn resume"), "", "resumed")
	check := o.next("cairn check")
	o.does(first, check, "", "is intact")
	remove := o.next("rm -r")
	for _, p := range c.nodes {
		o.does(p, remove, "", "")
	}
	o.does(first, "cairn erase --stream s --reason test --yes --wait", "", "")
	o.does(first, "cairn restore /mnt/archive --data "+filepath.Join(t.TempDir(), "second"), "", "the backup of log "+advice[2])

	o.sees(first, o.next("test")+" && echo independent", "independent")
	o.does(first, o.next("rm -r"), "", "")
	o.does(first, o.next(check), "", "is intact")
	appendUntil(t, c.nodes, "s", "after")
	if got := c.nodes[2].ids("s", first.head()); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("the stream has %v, want the events before the restore point and after the restore", got)
	}
	o.done()
}

// The documented procedure restores the cluster from the archive after all disks are lost.
func TestRestore_AllMachines(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place := t.TempDir()
	c := newCluster(t, 3, "-archive", place)
	c.up()
	appendUntil(t, c.nodes, "s", "before")
	archived(t, place, c.leader().head())
	for _, p := range c.nodes {
		p.kill()
		must(t, os.RemoveAll(p.dir))
	}
	o := newOperator(t, "recovery.md", "Lost all machines")
	o.env = append(o.env, "CAIRN_ARCHIVE="+place) // as set in node.env
	first := c.nodes[0]
	o.service("stop")
	o.does(first, o.next("cairn restore"), "", "is node "+first.name+" of the new log")
	o.service("start")
	first.start()
	first.waitReady()
	o.service("start")
	for _, p := range c.nodes[1:] {
		p.start()
	}
	c.ready()
	o.sees(first, o.next("cairn cluster status"), "3 of 3 voters alive")
	o.does(first, o.next("cairn resume"), "", "timers and stream expiry have resumed")
	appendUntil(t, c.nodes, "s", "after")
	if got := c.nodes[2].ids("s", first.head()); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("it has %v", got)
	}
	o.done()
}
