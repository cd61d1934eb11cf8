package integrity_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/integrity"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// scrubOf starts another scrubber of a running node, one that does not wait
// between two passes.
func scrubOf(t *testing.T, w *nodetest.Node, log *nodetest.Messages, fs vfs.FS, peers func() map[string]string) *integrity.Scrubber {
	t.Helper()
	s := integrity.StartScrubber(integrity.ScrubberOptions{
		Machine: w.Machine(), FS: fs, Dir: w.Parts().Dir.Path("logs", "main", "test-repair.tmp"), Peers: peers, Dial: w.Cluster().DialPeer, Tasks: task.NewRunner(slog.New(log)), Logger: slog.New(log), Pause: time.Millisecond, Rate: 1 << 40,
	})
	t.Cleanup(s.Close)
	return s
}

// withoutRepairs disables the node's repair and compression tasks, so that only the test's scrubber changes segments.
func withoutRepairs(o *node.Options) {
	o.InterceptTask = func(k *task.Task) {
		if k.Name == "repair" || k.Name == "compression" {
			k.Step = func(context.Context) error { return task.ErrDone }
		}
	}
}

// The scrubber detects corrupt, missing and unreadable segments, counts them, and fetches them from a peer. All events are
// readable afterwards.
func TestScrub_RepairsFromAnotherNode(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	first.Append(300)
	second := nodetest.Start(t, "n2", withoutRepairs, first.Gossip)
	first.Compact()
	second.Await(first)
	second.Compact()
	name := second.Durable()
	sound := second.Read(name)
	log, unreadable := nodetest.NewMessages(t, "node"), new(brokenFS)
	unreadable.FS = vfs.Default
	s := scrubOf(t, second, log, unreadable, second.Cluster().Peers)
	eventually.True(t, "a pass", func() bool { return s.Passes() > 0 })
	if s.Damaged() != 0 || s.Bytes() < uint64(len(sound)) {
		t.Errorf("%d damaged segments found in %d bytes of a whole log", s.Damaged(), s.Bytes())
	}
	for i, spoil := range []func(){
		func() {
			b := bytes.Clone(sound)
			b[len(b)/2] ^= 3
			second.Overwrite(name, b)
		},
		func() {
			if err := os.Remove(second.Path(name)); err != nil {
				t.Fatal(err)
			}
		},
		func() { path := second.Path(name); unreadable.path.Store(&path) },
	} {
		spoil()
		eventually.True(t, fmt.Sprint("repair ", i), func() bool { return s.Repaired() == uint64(i+1) })
		if got := second.Read(name); !bytes.Equal(got, sound) {
			t.Errorf("repair %d: the segment is not what it was", i)
		}
		if damaged := s.Damaged(); damaged != uint64(i+1) {
			t.Errorf("repair %d: %d damaged segments were counted", i, damaged)
		}
	}
	s.Close() // the scrubber logs a repair after counting it
	if log.Count("segment is damaged") != 3 || log.Count("segment repaired") != 3 {
		t.Errorf("told %v", log.Counts())
	}
	if _, err := os.Stat(s.Dir()); err == nil {
		t.Error("the folder where it arrived is left")
	}
	v := second.Machine().View(0)
	defer v.Close()
	c, err := v.Select(fsm.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	n := 0
	for c.Next() {
		n++
	}
	if c.Err() != nil || n < 300 {
		t.Errorf("a reader met %d events, %v", n, c.Err())
	}
}

// brokenFS has one file that the disk can't read, until it is replaced.
type brokenFS struct {
	vfs.FS
	path atomic.Pointer[string]
}

func (f *brokenFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, o...)
	if path := f.path.Load(); err == nil && path != nil && *path == name {
		return brokenFile{file}, nil
	}
	return file, err
}

// Rename makes the file readable again, because a repair renames its replacement into place.
func (f *brokenFS) Rename(from, to string) error {
	f.path.Store(nil)
	return f.FS.Rename(from, to)
}

type brokenFile struct{ vfs.File }

func (f brokenFile) ReadAt(_ []byte, off int64) (int, error) {
	return 0, &os.PathError{Op: "read", Path: "segment", Err: syscall.EIO}
}

// A corrupt segment is logged, counted and left in place if no peer has it, or if a peer sends different contents.
func TestScrub_CannotRepair(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", withoutRepairs)
	w.Append(200)
	w.Compact()
	name := w.Durable()
	sound := w.Read(name)
	damaged := bytes.Clone(sound)
	damaged[len(damaged)/2] ^= 3
	w.Overwrite(name, damaged)
	var sends atomic.Pointer[[]byte]
	var sent atomic.Uint64
	peer := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if b := sends.Load(); b != nil && r.URL.Path == "/v1/segments/"+name {
			sent.Add(1)
			http.ServeContent(rw, r, name, time.Time{}, bytes.NewReader(*b))
			return
		}
		rw.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer peer.Close()
	for _, tt := range []struct {
		name  string
		peers map[string]string
		sends []byte
	}{
		{"alone", nil, nil},
		{"the other one can't", map[string]string{"n2": peer.URL}, nil},
		{"the other one has the same damage", map[string]string{"n2": peer.URL}, damaged},
		{"the other one sends another segment", map[string]string{"n2": peer.URL}, w.Read(w.Machine().Storage().DurableSegments()[2].Name)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if sends.Store(nil); tt.sends != nil {
				sends.Store(&tt.sends)
			}
			log := nodetest.NewMessages(t, "node")
			var attempts atomic.Uint64
			s := scrubOf(t, w, log, vfs.Default, func() map[string]string { attempts.Add(1); return tt.peers })
			eventually.True(t, "a second attempt", func() bool { return attempts.Load() >= 2 })
			s.Close()
			told := log.Count("background task will retry")
			if s.Damaged() != 1 || s.Repaired() != 0 || told != 1 {
				t.Errorf("%d damaged, %d repaired, told %d times", s.Damaged(), s.Repaired(), told)
			}
			if !bytes.Equal(w.Read(name), damaged) {
				t.Error("the segment was changed")
			}
			if n := sent.Swap(0); bytes.Equal(tt.sends, damaged) && (n == 0 || n > 10*attempts.Load()) {
				t.Errorf("a bad copy was fetched %d times in %d attempts", n, attempts.Load())
			}
		})
	}
	sends.Store(&sound)
	asked := 0 // the peer is unknown until the third attempt, as just after startup
	s := integrity.StartScrubber(integrity.ScrubberOptions{
		Machine: w.Machine(), FS: vfs.Default, Dir: w.Parts().Dir.Path("logs", "main", "test-repair.tmp"), Dial: w.Cluster().DialPeer, Logger: slog.New(nodetest.NewMessages(t, "node")), Pause: time.Millisecond,
		Peers: func() map[string]string {
			if asked++; asked < 3 {
				return nil
			}
			return map[string]string{"n2": peer.URL}
		},
		Rate: -1, Tasks: task.NewRunner(slog.New(slog.DiscardHandler)),
	})
	defer s.Close()
	eventually.True(t, "the repair", func() bool { return s.Repaired() > 0 })
	if s.Damaged() != 1 || s.Repaired() != 1 {
		t.Errorf("%d segments damaged, %d repaired, without a pass", s.Damaged(), s.Repaired())
	}
	if !bytes.Equal(w.Read(name), sound) {
		t.Error("the segment is not what it was")
	}
}

// Close interrupts a pass that is waiting for the rate limiter.
func TestScrub_CloseInterruptsPass(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Append(200)
	w.Compact()
	w.Durable()
	log := nodetest.NewMessages(t, "node")
	s := integrity.StartScrubber(integrity.ScrubberOptions{Machine: w.Machine(), FS: vfs.Default, Peers: w.Cluster().Peers, Dial: w.Cluster().DialPeer, Tasks: task.NewRunner(slog.New(log)), Logger: slog.New(log), Pause: time.Microsecond, Rate: 1})
	eventually.True(t, "it to wait", func() bool { return s.Bytes() > integrity.ScrubPiece }) // the limiter's initial burst
	s.Close()
	if s.Damaged() != 0 || len(log.Counts()) != 0 {
		t.Errorf("%d damaged segments, told %v", s.Damaged(), log.Counts())
	}
}
