package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The service's data directory is a mount point with lost+found, under a read-only parent. A node can start there, both empty and
// after root restores a backup into it.
func TestProcess_ServiceDir(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, `truncate -s 1G $IMAGE
		mkfs.ext4 -q $IMAGE
		mount --bind $DIR $DIR
		mkdir $DIR/data $DIR/backup
		mount -t tmpfs tmpfs $DIR/backup
		mount -o loop $IMAGE $DIR/data
		chown 4711:4711 $DIR/data
		mount -o remount,bind,ro $DIR`, "mkfs.ext4", "setpriv")
	for _, dir := range []string{nodeBinary, disk.dir} { // the service user must be able to traverse these
		must(t, os.Chmod(filepath.Dir(dir), 0o755))
	}
	p := newCluster(t, 1).nodes[0]
	root := disk.enter()
	service := slices.Concat(root, []string{"setpriv", "--reuid=4711", "--regid=4711", "--clear-groups"})
	p.dir, p.wrap = filepath.Join(disk.dir, "data"), service
	p.start()
	p.waitReady()
	appendUntil(t, []*process{p}, "s", "first")
	backup := filepath.Join(disk.dir, "backup", "orders")
	p.wrap = root
	p.backUp(backup)
	p.stop()
	disk.run("find", p.dir, "-mindepth", "1", "-maxdepth", "1", "-not", "-name", "lost+found", "-exec", "rm", "-r", "{}", "+")

	if out, ok := p.cairn("restore", filepath.Join(disk.dir, "none"), "--data", p.dir); ok || !strings.Contains(out, "no complete backup") {
		t.Fatal(out)
	}
	if out, ok := p.cairn("restore", backup, "--data", p.dir, "--id", p.name); !ok {
		t.Fatal(out)
	}
	p.wrap = service
	p.start()
	p.waitReady()
	if got := p.ids("s", p.head()); len(got) != 1 {
		t.Errorf("it has %v", got)
	}
}
