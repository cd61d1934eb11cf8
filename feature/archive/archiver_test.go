package archive_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/internal/testutil/sample"
	"cairn/internal/watchdog"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// remote is a store that randomly rejects uploads, delays them, or loses their responses.
type remote struct {
	*archive.Folder
	mem    *vfs.MemFS
	random *rand.Rand // nil disables faults
	late   map[string][]byte
	calls  []string
}

func newRemote(t testing.TB) *remote {
	mem := vfs.NewMem()
	must(t, mem.MkdirAll("/mnt", 0o700))
	return &remote{Folder: archive.NewFolder(mem, "/mnt"), mem: mem, late: map[string][]byte{}}
}

var errLost = errors.New("the answer was lost")

func (r *remote) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	r.calls = append(r.calls, "put "+name)
	what := 9
	if r.random != nil {
		what = r.random.IntN(10)
	}
	switch what {
	case 0: // refused
		return errLost
	case 1: // delayed until arrive is called
		var b bytes.Buffer
		_, err := data.WriteTo(&b)
		r.late[name] = b.Bytes()
		return errors.Join(err, errLost)
	case 2:
		return errors.Join(r.Folder.Put(ctx, name, data, fresh), errLost)
	}
	return r.Folder.Put(ctx, name, data, fresh)
}

func (r *remote) List(ctx context.Context, prefix string) ([]archive.File, error) {
	r.calls = append(r.calls, "list "+prefix)
	return r.Folder.List(ctx, prefix)
}

// arrive completes a random subset of the delayed uploads.
func (r *remote) arrive(t testing.TB) {
	for _, name := range slices.Sorted(maps.Keys(r.late)) {
		if r.random.IntN(3) == 0 {
			must(t, r.Folder.Put(t.Context(), name, bytes.NewReader(r.late[name]), false))
			delete(r.late, name)
		}
	}
}

func newArchiver(log archive.Log, store archive.Store) *archive.Archiver {
	return &archive.Archiver{Log: log, Store: store, Sync: func(context.Context) error { return nil }, Logger: slog.New(slog.DiscardHandler)}
}

// After each successful upload, the archive contains all events, despite lost, delayed and repeated requests from several nodes.
func TestArchiver_StoresEverything(t *testing.T) {
	sample.Long(t)
	seed := sample.Seed(t)
	for round := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, round))
		n, store := archivetest.New(t), newRemote(t)
		store.random = r
		nodes := []*archive.Archiver{newArchiver(n, store), newArchiver(n, store), newArchiver(n, store)}
		stored := uint64(0)
		for range 60 {
			n.Add(r.IntN(6), 1+r.IntN(4), "a")
			a := nodes[r.IntN(len(nodes))]
			if r.IntN(4) == 0 {
				a.Forget()
			}
			switch position, err := a.Upload(t.Context()); {
			case err == nil && position != n.Last():
				t.Fatalf("round %d: stored up to %d, want %d", round, position, n.Last())
			case err == nil:
				stored = position
			case !errors.Is(err, errLost):
				t.Fatalf("round %d: %v", round, err)
			}
			store.arrive(t)
			if stored > 0 {
				if has := archivetest.Read(t, store, n); has < stored {
					t.Fatalf("round %d: the archive ends at %d, want %d", round, has, stored)
				}
			}
		}
		store.random = nil
		n.Add(1, 1, "a")
		nodes[0].Forget()
		_, err := nodes[0].Upload(t.Context())
		must(t, err)
		if files, err := store.Folder.List(t.Context(), archivetest.ID+"/recent/"); err != nil || len(files) > 8 {
			t.Errorf("round %d: %d small files stay, %v", round, len(files), err)
		}
	}
}

// An idle log causes no requests, uploads after the first need no listing, and few recent files accumulate.
func TestArchiver_MinimizesRequests(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	for range 200 {
		n.Add(1, 1, "a")
		_, err := a.Upload(t.Context())
		must(t, err)
		if files, err := store.Folder.List(t.Context(), archivetest.ID+"/"+"recent/"); err != nil || len(files) > 6 {
			t.Fatalf("%d small files, %v", len(files), err)
		}
	}
	lists, puts := 0, 0
	for _, call := range store.calls {
		if strings.HasPrefix(call, "list") {
			lists++
		} else {
			puts++
		}
	}
	segments, _, _ := n.Sealed()
	if lists != 2 || puts > 201+len(segments) {
		t.Errorf("%d lists and %d puts for 200 uploads and %d segments", lists, puts, len(segments))
	}
	store.calls = nil
	_, err := a.Upload(t.Context())
	must(t, err)
	if len(store.calls) > 0 {
		t.Errorf("nothing is new, but there were %q", store.calls)
	}
}

// Watch reports progress for each file, so that the node can distinguish a long upload from a hung store.
func TestWatch_ReportsEachFile(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	n.Add(200, 1, "a")
	told := map[int]bool{} // keyed by the number of store calls so far
	ctx := watchdog.With(t.Context(), func() { told[len(store.calls)] = true })
	_, err := newArchiver(n, archive.Watch(store)).Upload(ctx)
	must(t, err)
	puts := 0
	for i, call := range store.calls {
		if strings.HasPrefix(call, "put") {
			if puts++; !told[i+1] {
				t.Errorf("not told of %s", call)
			}
		}
	}
	if puts < 5 {
		t.Errorf("only %d files", puts)
	}
}

// A cluster whose history diverges from the archive does not modify it, even if the store forbids deleting recent files.
func TestArchiver_RefusesAnotherHistory(t *testing.T) {
	for _, text := range []string{"b", "of another size"} {
		refusesAnotherHistory(t, text, func() archive.Store { return newRemote(t) })
		refusesAnotherHistory(t, text, func() archive.Store { return &keeping{remote: newRemote(t)} })
	}
}

func refusesAnotherHistory(t *testing.T, text string, newStore func() archive.Store) {
	for name, c := range map[string]struct{ before, common, after int }{
		"it has less":                    {30, 10, 0},
		"it has others, in one file":     {9, 5, 20},
		"it has others, over many files": {60, 20, 200},
		"nothing is left":                {30, 0, 31},
		"as many":                        {30, 29, 1},
		"the last one of a segment":      {14, 13, 1},
	} {
		t.Run(name+"/"+text, func(t *testing.T) {
			store := newStore()
			old, other := archivetest.New(t), archivetest.New(t)
			for range c.before {
				old.Add(1, 1, "a")
				_, err := newArchiver(old, store).Upload(t.Context())
				must(t, err)
			}
			other.Add(c.common, 1, "a")
			other.Time++
			other.Add(c.after, 1, text)
			before := contents(t, store)
			for range 2 {
				if _, err := newArchiver(other, store).Upload(t.Context()); !errors.Is(err, archive.ErrHistory) {
					t.Errorf("got %v", err)
				}
			}
			if !maps.Equal(before, contents(t, store)) {
				t.Error("the archive was changed")
			}
			if last := archivetest.Read(t, store, old); last != old.Last() {
				t.Errorf("it ends at %d", last)
			}
		})
	}
}

func contents(t *testing.T, store archive.Store) map[string]string {
	all := map[string]string{}
	var files []archive.File
	for _, dir := range []string{"", "log/", "recent/"} {
		some, err := store.List(t.Context(), archivetest.ID+"/"+dir)
		must(t, err)
		files = append(files, some...)
	}
	for _, f := range files {
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		b, err := store.Get(t.Context(), f.Name, 0, 1<<32)
		must(t, err)
		all[f.Name] = string(b)
	}
	return all
}

// The next node to take over replaces a missing or corrupt file.
func TestArchiver_ReplacesCorruptFiles(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	for _, events := range []int{100, 3, 2, 1} { // several files have recent events
		n.Add(events, 1, "a")
		_, err := newArchiver(n, store).Upload(t.Context())
		must(t, err)
	}
	n.Add(1, 1, "a")
	whole := contents(t, store)
	for name, data := range whole {
		for _, damage := range []func(){
			func() { must(t, store.Delete(t.Context(), name)) },
			func() { must(t, store.Put(t.Context(), name, strings.NewReader(data[:len(data)-1]), false)) },
			func() { must(t, store.Put(t.Context(), name, strings.NewReader(""), false)) },
		} {
			damage()
			if _, err := newArchiver(n, store).Upload(t.Context()); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if last := archivetest.Read(t, store, n); last != n.Last() {
				t.Errorf("%s: it ends at %d", name, last)
			}
		}
	}
}

// A Folder does not create its root directory, which may be a missing mount.
func TestFolder_MustExist(t *testing.T) {
	mem := vfs.NewMem()
	n := archivetest.New(t)
	n.Add(1, 1, "a")
	if _, err := newArchiver(n, archive.NewFolder(mem, "/mnt/away")).Upload(t.Context()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if names, err := mem.List("/"); err != nil || len(names) > 0 {
		t.Errorf("there is %q, %v", names, err)
	}
}

// An erasure removes the payloads from all files, including temporary files left by a crash. If another node's delayed upload
// brings them back, that node removes them again.
func TestArchiver_Erase(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	upload := func(a *archive.Archiver) {
		t.Helper()
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	a, b := newArchiver(n, store), newArchiver(n, store)
	for i := range 30 {
		text := "plain"
		if i%7 == 0 {
			text = "secret"
		}
		n.Add(1, 1, text)
		upload(a)
	}
	late := contents(t, store)
	must(t, store.Folder.Put(t.Context(), archivetest.ID+"/recent/x", strings.NewReader("x"), false)) // an unrelated file
	half, err := store.mem.Create("/mnt/"+archivetest.ID+"/log/00000000000000000001.seg."+archivetest.ID+".tmp", vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = half.Write([]byte("secret"))
	must(t, errors.Join(err, half.Close()))
	var erased []uint64
	for p := uint64(1); p <= 30; p += 7 {
		erased = append(erased, p)
	}
	n.Hide(func(p uint64) bool { return slices.Contains(erased, p) })
	must(t, n.Sync(n.Last()))
	must(t, n.Wipe(erased))
	must(t, a.Remove(t.Context(), archivetest.Erasure(erased, 100)))
	if hasText(t, store, "secret") {
		t.Error("the store still has it")
	}
	for name, data := range late {
		must(t, store.Folder.Put(t.Context(), name, strings.NewReader(data), false))
	}
	if !hasText(t, store, "secret") {
		t.Error("nothing came late")
	}
	must(t, b.Remove(t.Context(), archivetest.Erasure(erased, 100)))
	if hasText(t, store, "secret") {
		t.Error("what came late is still there")
	}
	if last := archivetest.Read(t, store, n); last != n.Last() {
		t.Errorf("it ends at %d", last)
	}
	before := len(store.calls)
	must(t, b.Remove(t.Context(), archivetest.Erasure(erased, 100)))
	for _, call := range store.calls[before:] {
		if strings.HasPrefix(call, "put") {
			t.Errorf("%s, though it was clean", call)
		}
	}
}

// hasText reports whether any event file, including a temporary one, contains text.
func hasText(t *testing.T, store *remote, text string) bool {
	for _, dir := range []string{"log", "recent"} {
		names, err := store.mem.List("/mnt/" + archivetest.ID + "/" + dir)
		must(t, err)
		for _, name := range names {
			b, err := store.Get(t.Context(), archivetest.ID+"/"+dir+"/"+name, 0, 1<<32)
			must(t, err)
			if bytes.Contains(b, []byte(text)) {
				return true
			}
		}
	}
	return false
}

// The archiver detects deleted files and uploads them again, without uploading the whole archive.
func TestArchiver_DeletedFiles(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	upload := func() {
		t.Helper()
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	for range 100 {
		n.Add(1, 1, "a")
		upload()
	}
	segments, _, err := n.Sealed()
	must(t, err)
	if len(segments) < 5 {
		t.Fatalf("there are %d segments", len(segments))
	}
	const recent = "a recent file"
	first, second, newest := archivetest.ID+"/log/"+segments[0].Name, archivetest.ID+"/log/"+segments[2].Name, archivetest.ID+"/log/"+segments[len(segments)-1].Name
	for _, deleted := range [][]string{{first}, {second}, {first, second}, {newest}, {archivetest.ID + "/BACKUP"}, {recent}, {}} {
		for _, name := range deleted {
			if name == recent {
				all, err := store.List(t.Context(), archivetest.ID+"/recent/")
				must(t, err)
				name = all[0].Name
			}
			must(t, store.Delete(t.Context(), name))
		}
		complete, err := a.Complete(t.Context())
		must(t, err)
		if complete != (len(deleted) == 0) {
			t.Errorf("without %q: complete is %v", deleted, complete)
		}
		store.calls = nil
		upload()
		puts := slices.DeleteFunc(store.calls, func(call string) bool { return !strings.HasPrefix(call, "put") })
		if len(puts) < len(deleted) || len(puts) > 2*len(deleted) { // recent files come after the newest segment
			t.Errorf("without %q there were %q", deleted, puts)
		}
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("without %q the archive ends at %d, want %d", deleted, last, n.Last())
		}
	}
}

func TestArchiver_DetectsTruncatedFile(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	for _, events := range []int{40, 3, 1} {
		n.Add(events, 1, "a")
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	for name := range contents(t, store) {
		all := contents(t, store)
		if _, there := all[name]; !there { // an upload has merged it into another
			continue
		}
		must(t, store.Folder.Put(t.Context(), name, strings.NewReader(all[name][:len(all[name])/2]), false))
		if complete, err := a.Complete(t.Context()); complete || err != nil {
			t.Errorf("half of %s: complete is %v, %v", name, complete, err)
		}
		_, err := a.Upload(t.Context())
		must(t, err)
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("half of %s: the archive ends at %d, want %d", name, last, n.Last())
		}
	}
}

// unreadable is a store with a file that can't be read for a while.
type unreadable struct {
	*remote
	name string
}

func (u *unreadable) GetSame(ctx context.Context, f archive.File, offset, size int64) ([]byte, error) {
	if f.Name == u.name {
		return nil, errLost
	}
	return u.remote.GetSame(ctx, f, offset, size)
}

func (u *unreadable) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	if name == u.name {
		return nil, errLost
	}
	return u.remote.Get(ctx, name, offset, size)
}

// If Complete fails partway, the next upload replaces only the corrupt file.
func TestArchiver_CompleteFails(t *testing.T) {
	n, store := archivetest.New(t), &unreadable{remote: newRemote(t)}
	a := newArchiver(n, store)
	n.Add(100, 1, "a")
	_, err := a.Upload(t.Context())
	must(t, err)
	segments, _, err := n.Sealed()
	must(t, err)
	store.name = archivetest.ID + "/log/" + segments[1].Name
	must(t, store.Folder.Put(t.Context(), store.name, strings.NewReader("x"), false))
	if _, err := a.Complete(t.Context()); !errors.Is(err, errLost) {
		t.Fatalf("got %v", err)
	}
	store.name, store.calls = "", nil
	_, err = a.Upload(t.Context())
	must(t, err)
	puts := slices.DeleteFunc(store.calls, func(call string) bool { return !strings.HasPrefix(call, "put "+archivetest.ID+"/log/") })
	if len(puts) == 0 || len(puts) > 2 { // the second one replaces the file
		t.Errorf("one file of %d was damaged, but there were %q", len(segments), puts)
	}
	if last := archivetest.Read(t, store, n); last != n.Last() {
		t.Errorf("the archive ends at %d, want %d", last, n.Last())
	}
}

// Complete replaces a deleted or corrupt signed tree head, even without new events.
func TestArchiver_DeletedHead(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	n.Add(10, 1, "a")
	_, err := a.Upload(t.Context())
	must(t, errors.Join(err, a.StoreHead(t.Context(), []byte("signed"))))
	head := archivetest.ID + "/" + archive.HeadFile
	for what, harm := range map[string]func() error{
		"deleted": func() error { return store.Delete(t.Context(), head) },
		"damaged": func() error { return store.Folder.Put(t.Context(), head, strings.NewReader(""), false) },
	} {
		must(t, harm())
		complete, err := a.Complete(t.Context())
		must(t, err)
		if has, err := store.Get(t.Context(), head, 0, 100); !complete || err != nil || string(has) != "signed" {
			t.Errorf("%s: complete is %v, it is %q, %v", what, complete, has, err)
		}
	}
}

// Small events do not cause another upload of a file with as many large ones.
func TestArchiver_MergesBySize(t *testing.T) {
	n, store := archivetest.NewWithSegmentSize(t, 1<<20), newRemote(t)
	a := newArchiver(n, store)
	n.Add(1, 1, strings.Repeat("a", 16<<10))
	upload(t, a)
	store.puts()
	for range 4 {
		n.Add(1, 1, "b")
		upload(t, a)
	}
	for _, name := range store.puts() {
		if strings.Contains(name, "recent/00000000000000000001-") {
			t.Errorf("uploaded %s, which has the large event", name)
		}
	}
	files, err := store.List(t.Context(), archivetest.ID+"/recent/")
	if err != nil || len(files) != 2 {
		t.Errorf("the recent files are %v, %v; want one for the large event, and one for the others", files, err)
	}
}
