package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/launch"
)

// disk is a file system in private namespaces, so it leaves nothing behind. It exists as long as its holder process runs.
type disk struct {
	t      *testing.T
	dir    string
	holder *launch.Process
}

// newSmallDisk mounts a disk in memory of a bounded size.
func newSmallDisk(t *testing.T, size string) *disk {
	t.Helper()
	return newDisk(t, "mount -t tmpfs -o size="+size+" tmpfs $DIR")
}

// newDisk runs a script that mounts a file system on $DIR, optionally backed by the in-memory file $IMAGE. It skips the test if
// mounting is not permitted or a required command is missing.
func newDisk(t *testing.T, mount string, needs ...string) *disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("SKIPPED: the test mounts a disk, which only root may do")
	}
	for _, command := range needs {
		if _, err := exec.LookPath(command); err != nil {
			t.Skipf("SKIPPED: can't make the disk: %v", err)
		}
	}
	d := &disk{t: t, dir: t.TempDir()}
	cmd := exec.Command("unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", "{ mount -t tmpfs tmpfs ${IMAGE%/*}\n"+mount+"\n} >&2\necho mounted; exec sleep 600")
	cmd.Env = append(os.Environ(), "DIR="+d.dir, "IMAGE="+filepath.Join(t.TempDir(), "image"))
	var trouble bytes.Buffer
	cmd.Stderr = &trouble
	out, err := cmd.StdoutPipe()
	if err == nil {
		d.holder, err = launch.Start(cmd)
	}
	if err != nil {
		t.Skipf("SKIPPED: no namespaces: %v", err)
	}
	t.Cleanup(func() { launch.Stop(os.Kill, hang, d.holder) })
	said := make([]byte, 7)
	if n, err := out.Read(said); err != nil || !bytes.Equal(said[:n], []byte("mounted")) {
		launch.Stop(os.Kill, hang, d.holder)
		t.Skipf("SKIPPED: can't mount a disk here: %q, %v, %s", said[:n], err, &trouble)
	}
	return d
}

// enter returns the command prefix for running in the disk's mount namespace.
func (d *disk) enter() []string {
	return []string{"nsenter", "-m", "-t", fmt.Sprint(d.holder.PID())}
}

func (d *disk) run(line ...string) {
	d.t.Helper()
	args := append(d.enter(), line...)
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v\n%s", strings.Join(line, " "), err, out)
	}
}

// fill uses up all free space with a filler file.
func (d *disk) fill() {
	d.t.Helper()
	d.run("sh", "-c", fmt.Sprintf("! head -c 4G /dev/zero >> %s/foreign 2> /dev/null", d.dir))
}

// leave fills the disk until the given number of bytes is free.
func (d *disk) leave(bytes int64) {
	d.t.Helper()
	d.run("sh", "-ec", fmt.Sprintf(`more=$(($(df --output=avail -B1 %[1]s | tail -n 1) - %[2]d))
		[ $more -lt 0 ] || head -c $more /dev/zero >> %[1]s/foreign`, d.dir, bytes))
}

func (d *disk) free() {
	d.t.Helper()
	d.run("rm", filepath.Join(d.dir, "foreign"))
}

// on places a node's data directory on the disk.
func (d *disk) on(p *process) { p.wrap, p.dir = d.enter(), filepath.Join(d.dir, "data") }
