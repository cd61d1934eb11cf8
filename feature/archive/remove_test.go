package archive_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// delaying is a store behind a gateway that holds uploads back.
type delaying struct {
	*remote
	hold    string // delays files whose names contain this text; empty delays none
	purging func()
}

func (d *delaying) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if d.hold == "" || !strings.Contains(name, d.hold) {
		return d.remote.Put(ctx, name, data, fresh)
	}
	var b bytes.Buffer
	if _, err := data.WriteTo(&b); err != nil {
		return err
	}
	d.late[name] = b.Bytes()
	return archive.ErrUnknown
}

func (d *delaying) Purge(context.Context, string, func(string) bool) error {
	d.purging()
	return nil
}

// A delayed upload with erased payloads arrives just after the archiver has checked the files, so the erasure needs another
// check. It does not wait for uploads that cannot contain the payloads.
func TestArchiver_LateUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := archivetest.New(t), &delaying{remote: newRemote(t), hold: "recent/", purging: func() {}}
		a := newArchiver(n, store)
		n.Add(40, 1, "a")
		n.Add(1, 1, "secret")
		if _, err := a.Upload(t.Context()); err == nil {
			t.Fatal("the upload succeeded")
		}
		store.hold = ""
		remove(t, n, 41)
		upload(t, a)
		store.purging = func() {
			for name, b := range store.late {
				must(t, store.Put(t.Context(), name, bytes.NewReader(b), false))
			}
			clear(store.late)
			time.Sleep(15 * time.Minute)
		}
		erasure := archivetest.Erasure([]uint64{41}, 50)
		if err := a.Remove(t.Context(), erasure); err == nil || !hasText(t, store.remote, "secret") {
			t.Fatalf("the erasure is done, or the upload has not arrived: %v", err)
		}
		store.hold, store.purging = archive.HeadFile, func() {}
		if err := a.StoreHead(t.Context(), []byte("head")); err == nil {
			t.Fatal("the tree head was stored")
		}
		if must(t, a.Remove(t.Context(), erasure)); hasText(t, store.remote, "secret") {
			t.Error("the archive has the erased text")
		}
	})
}

// An erasure also waits for uploads that were in flight before a restart.
func TestArchiver_LateUploadOfAnEarlierRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := archivetest.New(t), &delaying{remote: newRemote(t), hold: "recent/", purging: func() {}}
		before := newArchiver(n, store)
		n.Add(41, 1, "secret")
		if _, err := before.Upload(t.Context()); err == nil {
			t.Fatal("the upload succeeded")
		}
		time.Sleep(time.Minute)
		store.hold = ""
		a := newArchiver(n, store)
		a.CutOff = before.LastCutOff()
		remove(t, n, 41)
		upload(t, a)
		erasure := archivetest.Erasure([]uint64{41}, 50)
		if err := a.Remove(t.Context(), erasure); err == nil || !strings.Contains(err.Error(), "within 14m0s") {
			t.Fatalf("got %v, want to wait for the upload", err)
		}
		time.Sleep(14*time.Minute + time.Second)
		if must(t, a.Remove(t.Context(), erasure)); !a.LastCutOff().IsZero() {
			t.Error("the next run would wait, too")
		}
	})
}
