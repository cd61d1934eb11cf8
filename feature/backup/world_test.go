package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/removal"
	eventlog "cairn/log"
)

const (
	testPlace = "/mnt/archive"
	beatEvery = time.Minute
)

// world simulates an archive and the clusters that use it, in virtual time.
type world struct {
	t       *testing.T
	fs      vfs.FS
	store   *flakyStore
	running []*site
	count   int // used to generate unique names
}

// flakyStore is a store whose downloads can be cut off.
type flakyStore struct {
	archive.Store
	calls atomic.Int64
	fails func(call int64) bool // nil disables failures
}

func (s *flakyStore) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return s.GetSame(ctx, archive.File{Name: name, Size: -1}, offset, size)
}

func (s *flakyStore) GetSame(ctx context.Context, f archive.File, offset, size int64) ([]byte, error) {
	if s.fails != nil && s.fails(s.calls.Add(1)) {
		return nil, io.ErrUnexpectedEOF
	}
	return s.Store.GetSame(ctx, f, offset, size)
}

// site is a cluster of one node without Raft.
type site struct {
	*source
	w        *world
	archiver *archive.Archiver
	log      string
	began    time.Time // when the log was restored; zero for the original log
	stored   uint64    // last position that it has uploaded
}

// inWorld runs a test with a new cluster that has an archive.
func inWorld(t *testing.T, test func(w *world, first *site)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(entryTime(1)))
		w := &world{t: t, fs: vfs.NewMem()}
		must(t, w.fs.MkdirAll(testPlace, 0o700))
		w.store = &flakyStore{Store: archive.NewFolder(w.fs, testPlace)}
		defer func() {
			for len(w.running) > 0 {
				w.running[0].kill()
			}
		}()
		test(w, w.run(newSourceAt(t, testLogID, event.ClusterVersionNewest), time.Time{}))
	})
}

func (w *world) run(n *source, began time.Time) *site {
	s := &site{source: n, w: w, log: n.machine.LogID(), began: began}
	s.archiver = &archive.Archiver{Log: n.machine, Store: w.store, Logger: slog.New(slog.DiscardHandler), Sync: func(context.Context) error { return nil }}
	w.running = append(w.running, s)
	return s
}

func (w *world) name(prefix string) string {
	w.count++
	return fmt.Sprint(prefix, w.count)
}

// pass advances time, and then has each running cluster upload its events and a heartbeat.
func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	for _, s := range w.running {
		s.upload()
	}
	time.Sleep(time.Second)
}

func (s *site) upload() {
	var err error
	s.stored, err = s.archiver.Upload(s.w.t.Context())
	must(s.w.t, err)
	// A restored log inherits segments from the log that it was restored from. Its archive can refer to that log's files for some of
	// them, and needs its own copy of the others. With a deadline in the past, StoreOld handles one segment at a time, starting with
	// those that need a copy. Stop as soon as a restore is possible, so that the archive still depends on the earlier log's files.
	for !s.archiver.Restorable() {
		_, err = s.archiver.StoreOld(s.w.t.Context(), time.Time{})
		must(s.w.t, err)
	}
	must(s.w.t, s.archiver.Beat(s.w.t.Context(), beatEvery, s.began, time.Now()))
}

// kill stops a cluster without a final upload.
func (s *site) kill() {
	if i := slices.Index(s.w.running, s); i >= 0 {
		if s.w.running = slices.Delete(s.w.running, i, i+1); s.data != nil {
			must(s.w.t, s.close())
		}
	}
	time.Sleep(time.Second)
}

func (s *site) stop() {
	s.upload()
	s.kill()
}

// do applies a command, and returns its last position.
func (s *site) do(c event.Command, err error) uint64 {
	s.w.t.Helper()
	must(s.w.t, err)
	time.Sleep(time.Second)
	s.w.count++
	c.Seed = [16]byte{byte(s.w.count), byte(s.w.count >> 8), 7}
	if s.machine.Access().Required() {
		c.Append.ByNumber = event.ByOperator
	}
	o := s.apply(s.w.t, time.Now(), c)[0]
	if !o.OK() {
		s.w.t.Fatalf("%+v", o)
	}
	return o.Last
}

// append appends events with ids that no other cluster has.
func (s *site) append(n int) {
	for range n {
		c, id := event.Command{Kind: event.KindAppend}, s.w.name("event ")
		c.Append.Events = []event.Event{{Stream: fmt.Sprint("order-", s.w.count%5), Type: "Placed", ID: id, IDChosen: true, Data: fmt.Appendf(nil, `{"of":"%s.","text":"%0300d"}`, id, 0)}}
		s.do(c, nil)
	}
}

func (s *site) requireTokens() {
	s.do(event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{}))
}

func (s *site) createToken() (number uint64) {
	name := s.w.name("token-")
	return s.do(event.SystemCommand(event.StreamAccess, event.TypeTokenCreated, event.TokenCreated{Name: name, Hash: fmt.Appendf(nil, "%32s", name), Rights: event.Rights{Admin: true}}))
}

func subject(name string) []byte { return fmt.Appendf(nil, "%32s", name) }

func (s *site) addUser(name string) (number uint64) {
	return s.do(event.SystemCommand(event.StreamAccess, event.TypeUserAdded, event.UserAdded{Name: "co:" + name, Subject: subject(name), Checked: s.last()}))
}

func (s *site) revoke(number uint64) {
	s.do(event.SystemCommand(event.StreamAccess, event.TypeTokenRevoked, event.TokenRevoked{Number: number}))
	s.upload()
}

// remove overwrites erased or deleted payloads, on the node and in its archive. The system stream selects which of the two.
func (s *site) remove(stream string) archive.Removal {
	t := s.w.t
	through, _ := s.machine.Storage().WipeTarget()
	must(t, s.machine.Storage().WipeSegments(t.Context(), through))
	must(t, s.machine.Storage().ReclaimSegments(t.Context(), through, s.machine.Storage().ReplacementCount(), nil))
	gone, err := s.machine.Storage().RemovedPayloads(t.Context(), stream, 0, through)
	must(t, err)
	r := archive.Removal{Events: gone, Through: through, Erased: stream == event.StreamErasures}
	s.upload()
	must(t, s.archiver.Remove(t.Context(), r))
	return r
}

// erase erases an event everywhere, and returns why earlier logs may still have it.
func (s *site) erase(position uint64) (left error) {
	s.do(event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: []uint64{position}, Through: s.last(), History: event.History{Log: s.log, Ancestors: s.machine.Ancestors()},
	}))
	s.do(event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: s.last()}))
	r := s.remove(event.StreamErasures)
	for !s.began.IsZero() {
		found, err := s.archiver.EraseEarlier(s.w.t.Context(), r, s.began)
		must(s.w.t, err)
		left = nil
		for _, e := range found {
			left = errors.Join(left, e.Err)
		}
		if !errors.Is(left, archive.ErrNotAdopted) {
			break
		}
		s.w.pass(3 * beatEvery)
		_, err = archive.Adopt(s.w.t.Context(), s.w.store, s.log)
		must(s.w.t, err)
	}
	return left
}

// delete deletes a stream and removes its payloads.
func (s *site) delete(stream string) {
	t := s.w.t
	plan, err := removal.PlanDeletion(t.Context(), s.machine, removal.DeleteTarget{Stream: stream})
	must(t, err)
	commands, err := plan.Commands(event.History{Log: s.log}, "", "")
	must(t, err)
	for _, c := range commands {
		s.do(c, nil)
	}
	found, err := removal.FindPermitCandidates(t.Context(), s.machine, 0, s.last(), time.Hour)
	if must(t, err); len(found.Positions) > 0 {
		s.do(found.PermitCommand())
		s.remove(event.StreamDeletions)
	}
}

// backUp writes a manual backup to the archive's directory.
func (s *site) backUp() error {
	_, err := Run(s.w.t.Context(), Options{FS: s.w.fs, Dir: testPlace, Nodes: []Node{s.source}, Now: time.Now, parallel: 1})
	return err
}

// find is like RestoreOptions.Find, but uses the simulated store.
func (w *world) find(o RestoreOptions, name string) (RestoreOptions, error) {
	o = testOptions(vfs.NewMem(), testData, o)
	o.Now, o.KeepTokens, o.FromFS = time.Now, true, eventlog.Unpacked(w.fs)
	s, err := archive.SurveyStore(w.t.Context(), archive.Retrying(w.store), "")
	if err == nil {
		err = o.choose(w.t.Context(), s, name)
	}
	return o, err
}

// restore restores a log and starts its node with the same archive. The node does not upload until pass or upload is called.
func (w *world) restore(o RestoreOptions, name string) (*site, *Restored, error) {
	o, err := w.find(o, name)
	if err != nil {
		return nil, nil, err
	}
	r, err := Restore(w.t.Context(), o)
	if err != nil {
		return nil, nil, err
	}
	n, err := openData(o.FS, testData)
	must(w.t, err)
	s := w.run(n, time.Time{})
	for _, e := range s.events() {
		if e.Type == event.TypeLogRestored {
			s.began = time.Unix(0, e.Time)
		}
	}
	return s, r, nil
}

func (w *world) check(name string) (*Checked, error) {
	o, err := w.find(RestoreOptions{}, name)
	if err != nil {
		return nil, err
	}
	return Check(w.t.Context(), o)
}

func (s *site) events() (all []event.Event) {
	records, err := s.records()
	must(s.w.t, err)
	for _, r := range records {
		all = append(all, r.event)
	}
	return all
}

// segments returns the event files of all archived logs, by path.
func (w *world) segments() map[string][]byte {
	files := map[string][]byte{}
	logs, err := w.store.List(w.t.Context(), "")
	must(w.t, err)
	for _, log := range logs {
		for _, dir := range []string{"log/", "recent/"} {
			if !strings.HasSuffix(log.Name, "/") {
				continue
			}
			some, err := w.store.List(w.t.Context(), log.Name+dir)
			must(w.t, err)
			for _, f := range some {
				files[w.store.String(f.Name)] = readFile(w.t, w.fs, w.store.String(f.Name))
			}
		}
	}
	return files
}

// having returns the archive files that contain the payload of an event.
func (w *world) having(id string) []string {
	files := w.segments()
	maps.DeleteFunc(files, func(_ string, b []byte) bool { return !bytes.Contains(b, []byte(`"`+id+`."`)) })
	return slices.Sorted(maps.Keys(files))
}

// cut truncates a file to half its size.
func (w *world) cut(path string) {
	b := readFile(w.t, w.fs, path)
	must(w.t, writeFile(w.fs, path, b[:len(b)/2]))
}
