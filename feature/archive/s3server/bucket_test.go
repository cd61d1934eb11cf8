package s3server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	eventlog "cairn/log"
	"cairn/snapshot"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serverClient returns a client that bypasses the proxy.
func serverClient(t *testing.T) *minio.Client {
	t.Helper()
	c, err := minio.New(strings.TrimPrefix(endpoint, "http://"), &minio.Options{Creds: credentials.NewStaticV4("test", "test-secret", ""), Region: "us-east-1"})
	must(t, err)
	return c
}

func makeBucket(t *testing.T, name string) {
	t.Helper()
	c := serverClient(t)
	must(t, c.MakeBucket(t.Context(), name, minio.MakeBucketOptions{Region: "us-east-1", ObjectLocking: name == "locked"}))
	must(t, c.EnableVersioning(t.Context(), name))
}

func newArchiver(log archive.Log, store archive.Store) *archive.Archiver {
	return &archive.Archiver{
		Log: log, Store: store, Sync: func(context.Context) error { return nil }, Logger: slog.New(slog.DiscardHandler), Late: time.Millisecond,
	}
}

// After each successful upload, the archive contains all events, despite random request failures and several uploading nodes.
func TestBucket_StoresEverything(t *testing.T) {
	p := newProxy(t, "everything")
	store, err := archive.NewStore("s3://everything/a/b")
	must(t, err)
	n := archivetest.New(t)
	random := rand.New(rand.NewPCG(1, 1))
	nodes := []*archive.Archiver{newArchiver(n, store), newArchiver(n, store)}
	succeeded := 0
	for i := range 60 {
		n.Add(1+random.IntN(6), 1+random.IntN(3), "a")
		a := nodes[random.IntN(2)]
		a.Forget()
		p.fail(random, 4)
		_, err := a.Upload(t.Context())
		if errors.Is(err, archive.ErrHistory) {
			t.Fatal(err)
		}
		p.fault.Store(nil)
		if err != nil {
			continue
		}
		if succeeded++; i%5 == 0 {
			if last := archivetest.Read(t, store, n); last != n.Last() {
				t.Fatalf("the archive ends at %d, want %d", last, n.Last())
			}
		}
	}
	if succeeded < 20 {
		t.Errorf("only %d uploads succeeded", succeeded)
	}
	other := archivetest.New(t)
	other.Time++
	other.Add(300, 1, "b")
	if _, err := newArchiver(other, store).Upload(t.Context()); !errors.Is(err, archive.ErrHistory) {
		t.Errorf("another history: %v", err)
	}
}

// An erasure also removes old object versions, including those of deleted files.
func TestBucket_Erase(t *testing.T) {
	newProxy(t, "erase")
	store, err := archive.NewStore("s3://erase")
	must(t, err)
	n := archivetest.New(t)
	a := newArchiver(n, store)
	var erased []uint64
	for i := range uint64(25) {
		text := "plain"
		if i%5 == 0 {
			text, erased = "confidential", append(erased, i+1)
		}
		n.Add(1, 1, text)
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	if hasText(t, "confidential") == "" {
		t.Fatal("the server never had it")
	}
	for _, row := range []string{"a confidential row", "another confidential row"} { // the first one stays as an older version
		mem := vfs.NewMem()
		must(t, snapshot.ReplaceFile(mem, "/1.sst", []byte(row)))
		s := &archive.State{Log: n.LogID(), Files: []archive.StateFile{{
			File: snapshot.File{Name: "1.sst", Size: int64(len(row)), Hash: fmt.Sprintf("%x", sha256.Sum256([]byte(row)))}, Rows: true,
		}}}
		if done, err := a.StoreState(t.Context(), s, func(name string) (vfs.File, error) { return mem.Open("/" + name) }, time.Time{}); !done || err != nil {
			t.Fatalf("a state: done is %t, %v", done, err)
		}
	}
	n.Hide(func(p uint64) bool { return slices.Contains(erased, p) })
	must(t, errors.Join(n.Sync(n.Last()), n.Wipe(erased)))
	must(t, a.Remove(t.Context(), archivetest.Erasure(erased, 100)))
	if path := hasText(t, "confidential"); path != "" {
		t.Errorf("%s has it", path)
	}
	if last := archivetest.Read(t, store, n); last != n.Last() {
		t.Errorf("it ends at %d", last)
	}
}

// While the archive is read, a node replaces its files by packed ones.
func TestBucket_Packed(t *testing.T) {
	newProxy(t, "packed")
	store, err := archive.NewStore("s3://packed")
	must(t, err)
	n := archivetest.New(t)
	n.Add(200, 1, "a")
	a := newArchiver(n, store)
	_, err = a.Upload(t.Context())
	must(t, err)
	d, err := archive.Open(t.Context(), store, archivetest.ID)
	must(t, err)
	first := d.PathJoin(d.Path(), "log", eventlog.SegmentName(1))
	f, err := d.Open(first)
	must(t, err)
	defer f.Close()
	must(t, n.Sync(n.Last()))
	for _, name := range n.Unpacked(n.Last()) {
		_, err := n.Pack(t.Context(), name, nil)
		must(t, err)
	}
	before, err := store.List(t.Context(), archivetest.ID+"/log/")
	must(t, err)
	_, err = a.Upload(t.Context())
	must(t, err)
	after, err := store.List(t.Context(), archivetest.ID+"/log/")
	must(t, err)
	if after[0].Size >= before[0].Size {
		t.Errorf("the first file has %d bytes, and had %d", after[0].Size, before[0].Size)
	}
	info, err := f.Stat()
	must(t, err)
	b := make([]byte, info.Size())
	if _, err := f.ReadAt(b, 0); err != nil {
		t.Errorf("a file that was open: %v", err)
	}
	if _, err := eventlog.VerifySegment(d, first); err != nil {
		t.Errorf("with an old list: %v", err)
	}
	if last := archivetest.Read(t, store, n); last != n.Last() {
		t.Errorf("it ends at %d", last)
	}
}

// After a restore, an erasure also removes old object versions of the ancestor log.
func TestBucket_EraseEarlier(t *testing.T) {
	newProxy(t, "earlier")
	store, err := archive.NewStore("s3://earlier/a")
	must(t, err)
	old, own := archivetest.New(t), archivetest.New(t)
	own.ID, own.Continues = "0190a5b6-7c00-7000-8000-0000000000b2", []event.Ancestor{{Log: old.LogID(), Position: 40}}
	var erased []uint64
	for i := range uint64(40) {
		old.Add(1, 1, "known to both")
		own.Add(1, 1, "known to both")
		erased = append(erased, i+1)
		_, err := newArchiver(old, store).Upload(t.Context()) // small files are deleted, and have older versions
		must(t, err)
	}
	if hasText(t, "known to both") == "" {
		t.Fatal("the server never had it")
	}
	own.Hide(func(uint64) bool { return true })
	must(t, errors.Join(own.Sync(own.Last()), own.Wipe(erased)))
	archivetest.Adopt(t, store, own.ID)
	found, err := newArchiver(own, store).EraseEarlier(t.Context(), archivetest.Erasure(erased, 41), time.Unix(0, old.Time))
	if err != nil || len(found) != 1 || found[0].Err != nil {
		t.Fatalf("%+v, %v", found, err)
	}
	if path := hasText(t, "known to both"); path != "" {
		t.Errorf("%s has it", path)
	}
}

// If an object lock protects an old version, the error includes the retention date.
func TestBucket_EraseLocked(t *testing.T) {
	newProxy(t, "locked")
	until := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	store, err := archive.NewStore("s3://locked")
	must(t, err)
	n := archivetest.New(t)
	a := newArchiver(n, store)
	n.Add(3, 1, "confidential")
	_, err = a.Upload(t.Context())
	must(t, err)
	c := serverClient(t)
	name := archivetest.ID + "/recent/00000000000000000001-00000000000000000003.seg"
	mode := minio.Governance
	must(t, c.PutObjectRetention(t.Context(), "locked", name, minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &until}))
	n.Hide(func(p uint64) bool { return p == 2 })
	must(t, errors.Join(n.Sync(n.Last()), n.Wipe([]uint64{2})))
	err = a.Remove(t.Context(), archivetest.Erasure([]uint64{2}, 100))
	if kept := archive.KeptUntil(err); !kept.Equal(until) {
		t.Errorf("kept until %s, want %s: %v", kept, until, err)
	}
}

// The error identifies a missing bucket, and wrong or missing credentials.
func TestBucket_Unusable(t *testing.T) {
	newProxy(t, "unusable")
	log := archivetest.New(t)
	log.Add(1, 1, "a")
	for place, want := range map[string]string{"s3://missing/a": "bucket", "s3://": "names no bucket"} {
		store, err := archive.NewStore(place)
		if err == nil {
			_, err = newArchiver(log, store).Upload(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", place, err)
		}
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	store, err := archive.NewStore("s3://unusable")
	must(t, err)
	if _, err := newArchiver(log, store).Upload(t.Context()); err == nil || !strings.Contains(err.Error(), "signature") {
		t.Errorf("a wrong key: %v", err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if store, err = archive.NewStore("s3://unusable"); err != nil {
		t.Fatal(err)
	}
	if _, err := newArchiver(log, store).Upload(t.Context()); err == nil || !strings.Contains(err.Error(), "there are no credentials") {
		t.Errorf("no key: %v", err)
	}
}
