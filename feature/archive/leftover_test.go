package archive_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/internal/testutil/crashfs"
)

// gradual is a Contents that is written in parts, with a callback between the parts.
type gradual struct {
	*bytes.Reader
	parts   int
	between func()
}

func (g gradual) WriteTo(w io.Writer) (n int64, err error) {
	for range g.parts {
		m, werr := io.CopyN(w, g.Reader, g.Size()/int64(g.parts))
		n, err = n+m, errors.Join(err, werr)
		g.between()
	}
	return n, err
}

// A node that takes over removes the temporary files of a killed node, but not a file that another node is still writing,
// or one that Cairn did not create.
func TestFolder_RemovesLeftovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir = archivetest.ID + "/log/"
		disk := crashfs.New()
		must(t, disk.MkdirAll("/mnt", 0o700))
		var killed *crashfs.MemFS // the disk at the time of the crash
		must(t, archive.NewFolder(disk, "/mnt").Put(t.Context(), dir+"killed", gradual{bytes.NewReader(make([]byte, 100)), 2, func() {
			if killed == nil {
				killed = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			}
		}}, true))
		for _, name := range []string{"BACKUP." + archivetest.ID, "tree-head." + archivetest.ID, "notes"} { // two from other crashes, and a user's file
			half, err := killed.Create("/mnt/"+archivetest.ID+"/"+name+".tmp", vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = half.Write([]byte("half")) // an in-memory file has no modification time until it is written
			must(t, errors.Join(err, half.Close()))
		}
		halves := func() (names []string) {
			for _, dir := range []string{dir, archivetest.ID} {
				all, err := killed.List("/mnt/" + dir)
				must(t, err)
				for _, name := range all {
					if strings.HasSuffix(name, ".tmp") {
						names = append(names, name)
					}
				}
			}
			return names
		}
		written := make(chan error, 1)
		go func() {
			written <- archive.NewFolder(killed, "/mnt").Put(t.Context(), dir+"slow", gradual{bytes.NewReader(make([]byte, 100)), 50, func() { time.Sleep(time.Minute) }}, true)
		}()
		synctest.Wait()
		if got := halves(); len(got) != 5 {
			t.Fatalf("there is %q", got)
		}
		n := archivetest.New(t)
		next := newArchiver(n, archive.NewFolder(killed, "/mnt"))
		for range 40 {
			n.Add(1, 1, "a")
			_, err := next.Upload(t.Context())
			must(t, err)
			time.Sleep(time.Minute)
		}
		if got := halves(); len(got) != 2 || !strings.HasPrefix(got[0], "slow") || got[1] != "notes.tmp" {
			t.Errorf("there is still %q", got)
		}
		must(t, <-written)
	})
}
