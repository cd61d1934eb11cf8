package main

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// exFAT has no hard links, owners, modes or preallocation. Snapshots, crash recovery, catch-up, incremental backups and restores
// must still work on it.
func TestProcess_FileSystemWithoutLinks(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	disk := newDisk(t, `truncate -s 1G $IMAGE
		mkfs.exfat $IMAGE
		device=$(losetup --find --show $IMAGE)
		mount.exfat-fuse $device $DIR
		losetup --detach $device # when it is unmounted`, "mkfs.exfat", "mount.exfat-fuse")
	// Unmount first, because a FUSE daemon that is killed while mounted deadlocks on its own request.
	t.Cleanup(func() { disk.run("umount", "--lazy", disk.dir) })
	c := newCluster(t, 1, append([]string{"-trailing-bytes", "4KiB"}, small...)...)
	first := c.nodes[0]
	disk.on(first)
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(300)
	backup := filepath.Join(disk.dir, "backup")
	first.backUp(backup)
	first.kill()
	first.start()
	first.waitReady()
	if a, err := first.request(t.Context(), http.MethodPost, "/v1/snapshots", "", "Content-Type", "application/json"); err != nil || a.status != http.StatusCreated {
		t.Fatalf("snapshot: %s, %v", a, err)
	}
	first.stop() // until a restart, the node can still serve compacted Raft entries
	first.start()
	first.waitReady()

	second := c.add()
	disk.on(second)
	second.dir += "2"
	second.start()
	second.waitReady()
	l.progress(100)
	l.stop()
	l.checkNodes()
	for _, p := range c.nodes {
		if out := p.out(); strings.Contains(out, "operation not") { // "operation not permitted" or "operation not supported"
			t.Errorf("%s lacks something:\n%s", p.name, out)
		}
	}

	first.backUp(backup)
	first.wantRestored(backup, "load-1")
}

// An exhausted quota is treated as a full disk, even though the file system reports free space.
func TestProcess_Quota(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	disk := newDisk(t, `truncate -s 1G $IMAGE
		mkfs.btrfs -q $IMAGE
		mount -o loop $IMAGE $DIR
		btrfs quota enable $DIR
		btrfs subvolume create $DIR/limited
		btrfs qgroup limit 400m $DIR/limited
		umount $DIR
		mount -o loop,subvol=limited $IMAGE $DIR`, "mkfs.btrfs", "btrfs")
	c := newCluster(t, 1, small...)
	p := c.nodes[0]
	disk.on(p)
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(100)
	refused := func() {
		t.Helper()
		eventually.True(t, "no append is refused", func() bool {
			disk.fill() // also takes the space that a restart frees, which btrfs releases with a delay
			a, err := p.request(t.Context(), http.MethodPost, "/v1/streams/other/events", `{"type":"Other","id":"other"}`)
			return err == nil && a.problem() == "disk-full"
		})
	}
	refused()
	p.mustGet("/v1/events?limit=1")
	p.stop()
	p.start()
	p.waitReady()
	p.mustGet("/v1/events?limit=1")
	refused()
	disk.free()
	l.progress(100)
	l.stop()
	l.writers[0].pending = append(l.writers[0].pending, "other")
	l.checkNodes()
}

func TestProcess_NoInodes(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	disk := newSmallDisk(t, "400m,nr_inodes=300")
	c := newCluster(t, 1, small...)
	p := c.nodes[0]
	disk.on(p)
	c.up()
	body := `{"type":"Added","data":"` + strings.Repeat("x", 8000) + `"}`
	eventually.True(t, "a rejection and a status that name the inodes", func() bool {
		disk.run("sh", "-c", "seq -f "+disk.dir+"/foreign-%g 300 | xargs touch || true")
		a, _ := p.request(t.Context(), http.MethodPost, "/v1/streams/a-1/events", body)
		return strings.Contains(a.String(), "out of inodes") && strings.Contains(p.mustGet("/v1/cluster").String(), "out of inodes")
	})
	disk.run("sh", "-c", "rm "+disk.dir+"/foreign-*")
	eventually.True(t, "a healthy disk", func() bool { return p.diskState(p) == "ok" })
	appendUntil(t, c.nodes, "a-1", "with inodes")
}
