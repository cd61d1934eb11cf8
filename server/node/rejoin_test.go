package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// everyNode returns all nodes of the victim's cluster, once they have the same durable, compressed segments.
func (v *victim) everyNode() (all []*victim) {
	for _, w := range append(slices.Clone(v.peers), v.Node) {
		one := &victim{Node: w, peers: v.peers}
		one.Await(v.Node)
		one.Compact()
		one.AwaitPacked()
		one.awaitAddresses()
		all = append(all, one)
	}
	return all
}

// startAndRestart repeats a start while the node asks for that, as it does whenever its peers are slow.
func (v *victim) startAndRestart() (err error) {
	for range 10 {
		err = v.TryStart()
		if !errors.As(err, new(*node.RestartError)) {
			break
		}
	}
	return err
}

func TestRepair_WaitingNodeReports(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	v.Stop()
	v.peers[1].Stop()
	noError(t, os.Truncate(filepath.Join(v.Options.Dir, "raft", "stable.db"), 0))
	var address atomic.Value
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	starting.Go(func() {
		for ctx.Err() == nil { // a start waits only for a limited time
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err == nil {
				address.Store(l.Addr())
				o := v.Options
				o.Listener = l
				_, err = node.Start(ctx, o)
			}
			if !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, context.Canceled) {
				t.Errorf("the start returned %v, want %v", err, node.ErrNoQuorum)
				return
			}
		}
	})
	eventually.True(t, "a listener", func() bool { return address.Load() != nil })
	explains := func(what, text string) error {
		for _, want := range []string{"raft/stable.db", "a quorum to rejoin", "cairn recover"} {
			if !strings.Contains(text, want) {
				return fmt.Errorf("%s = %q, want %q in it", what, text, want)
			}
		}
		return nil
	}
	for _, path := range []string{"/metrics", "/v1/cluster"} {
		eventually.Succeeds(t, func() error {
			response, err := http.Get(fmt.Sprintf("http://%s%s", address.Load(), path))
			if err != nil {
				return err
			}
			body, err := io.ReadAll(response.Body)
			return errors.Join(err, response.Body.Close(), explains(path, string(body)))
		})
	}
	eventually.Succeeds(t, func() error {
		var s api.Cluster
		v.peers[0].Ask(t, "GET", "/v1/cluster", "", &s)
		var problems string
		for _, p := range s.Problems {
			problems += p.Detail
		}
		if !strings.Contains(problems, "to n2") || strings.Contains(problems, "victim fail") {
			return fmt.Errorf("problems = %q, want only the link to the stopped node", problems)
		}
		return errors.Join(explains("the reason", s.Reason), explains("the member's repair", s.Members[2].Repair))
	})
}

// No node has an intact copy of the first segment, which has an erased payload and which startup needs.
func TestRepair_DifferentBlocksOnEveryNode(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	all, name := v.everyNode(), eventlog.SegmentName(1)
	for i, w := range all {
		w.Stop()
		plain := w.Read(name)
		clear(plain[1024*i:][:1024])
		clear(plain[len(plain)-30*(i+1):][:30])
		noError(t, os.WriteFile(w.Path(name), plain, 0o600))
	}
	var starting sync.WaitGroup
	errs := make([]error, len(all))
	for i, w := range all {
		starting.Go(func() { errs[i] = w.startAndRestart() })
	}
	starting.Wait()
	noError(t, errors.Join(errs...))
	for _, w := range all {
		w.expectRepair(1)
		eventually.True(t, "all events", func() bool { return w.read() == v.answer })
		w.awaitIntact()
		w.awaitWiped()
	}
}

// The rejoining node has the only good copy of one segment, and the only good copy of a block of another.
func TestRejoin_KeepsSegments(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	all := v.everyNode()
	segments := v.Machine().Storage().DurableSegments()
	onlyCopy, nowhereIntact := segments[1].Name, segments[2].Name
	v.Stop()
	v.breakPipeline()
	before := map[string]os.FileInfo{}
	for _, s := range segments[:2] {
		var err error
		before[s.Name], err = os.Stat(v.Path(s.Name))
		noError(t, err)
	}
	noError(t, os.Truncate(filepath.Join(v.Options.Dir, "raft", "stable.db"), 0))
	err := v.startAndRestart()
	if !errors.As(err, new(*node.RejoinError)) {
		t.Fatalf("the start returned %v, want a rejoin", err)
	}
	invert(t, v.Path(nowhereIntact), -50, 0xff)
	for _, w := range v.peers {
		invert(t, w.Path(onlyCopy), 100, 0xff)
		invert(t, w.Path(nowhereIntact), 100, 0xff)
	}
	aside := v.Options.Dir + datadir.DivergedSuffix
	noError(t, os.Rename(v.Options.Dir, aside))
	v.Start()
	v.Await(v.peers[0])
	for name, old := range before {
		if now, err := os.Stat(v.Path(name)); err != nil || !os.SameFile(old, now) {
			t.Errorf("%s is another file after the rejoin (%v), want the node's own", name, err)
		}
	}
	if _, err := os.Stat(filepath.Join(aside, "raft", datadir.RejoinNote)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the note after the rejoin: %v, want %v", err, os.ErrNotExist)
	}
	awaitDeleted(t, aside)
	for _, w := range all {
		for _, name := range []string{onlyCopy, nowhereIntact} {
			_ = w.Machine().Storage().VerifySegment(eventlog.Disk, name) // finds the damage, as the scrubber would
		}
		w.awaitIntact()
		eventually.True(t, "all events", func() bool { return w.read() == v.answer })
		w.awaitWiped()
	}
}

func awaitDeleted(t *testing.T, dir string) {
	t.Helper()
	eventually.True(t, "the node to delete "+dir, func() bool {
		_, err := os.Stat(dir)
		return errors.Is(err, os.ErrNotExist)
	})
}

// readTree returns the files below dir, by relative path. It omits the preallocated space of the Raft log.
func readTree(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		if filepath.Ext(name) == ".wal" {
			files[name] = bytes.Clone(bytes.TrimRight(files[name], "\x00"))
		}
		return err
	}))
	return files
}

// After a rejoin, a node deletes its old data only on proof that its own intact log has everything in it.
func TestRejoin_DeletesOnlyReplacedData(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	leader := nodetest.Start(t, "n1", nodetest.OnFiles)
	leader.Append(100)
	log, dir := leader.Machine().LogID(), leader.Options.Dir
	appendOnce := func() { // the second call leaves a Raft entry without events
		a := &event.Append{Events: []event.Event{{Stream: "once", Type: "T", ID: "1", IDChosen: true, Data: []byte("1")}}}
		_, err := leader.Cluster().Propose(t.Context(), a)
		noError(t, err)
	}
	appendOnce()
	acceptedEntries := readTree(t, filepath.Join(dir, "raft", "wal"))
	appendOnce()
	leader.Stop()
	ourEvents, ourEntries := readTree(t, filepath.Join(dir, "logs")), readTree(t, filepath.Join(dir, "raft", "wal"))

	// The leader's disk is rolled back, so the log keeps its ID, and reuses the indexes of acknowledged entries.
	noError(t, os.CopyFS(dir+"-earlier", os.DirFS(dir)))
	leader.Start()
	leader.Append(10)
	leader.Stop()
	lostEvents, lostEntries := readTree(t, filepath.Join(dir, "logs")), readTree(t, filepath.Join(dir, "raft", "wal"))
	noError(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+"-earlier", dir)))
	leader.Start()
	leader.Append(30)

	data := filepath.Join(t.TempDir(), "data")
	cases := []struct {
		name, suffix, note string
		events, entries    map[string][]byte
		stays              bool
	}{
		{"data whose last entry was a duplicate", ".diverged", log, ourEvents, ourEntries, false},
		{"data without segments", ".diverged.2", log, nil, acceptedEntries, false},
		{"diverged data", ".diverged.3", "", ourEvents, ourEntries, true},
		{"data from before a recovery", "/.diverged", "another-log", ourEvents, ourEntries, true},
		{"data with lost events", "/.diverged.2", log, lostEvents, nil, true},
		{"data with lost Raft entries", "/.diverged.3", log, ourEvents, lostEntries, true},
	}
	for _, c := range cases {
		write := func(name string, content []byte) {
			path := filepath.Join(data+c.suffix, name)
			noError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)))
		}
		for name, content := range c.events {
			write("logs/"+name, content)
		}
		for name, content := range c.entries {
			write("raft/wal/"+name, content)
		}
		if c.note != "" {
			write("raft/"+datadir.RejoinNote, []byte(c.note))
		}
	}
	var step func(context.Context) error // the test runs the task itself
	w := nodetest.Start(t, "n2", func(o *node.Options) {
		o.Dir = data
		o.InterceptTask = func(k *task.Task) {
			if k.Name == "moved-aside" {
				step = k.Step
			}
			if slices.Contains([]string{"moved-aside", "repair", "compression"}, k.Name) {
				k.Step = func(context.Context) error { return nil }
			}
		}
	}, leader.Gossip)
	w.Await(leader)
	eventually.Succeeds(t, w.Established)

	segment := w.Path(eventlog.SegmentName(1))
	invert(t, segment, 1000, 0xff)
	eventually.True(t, "the task to find the corrupt segment", func() bool {
		return errors.As(step(t.Context()), new(*eventlog.CorruptError))
	})
	for _, c := range cases {
		if _, err := os.Stat(data + c.suffix); err != nil {
			t.Errorf("%s was deleted while the node's own segment is corrupt: %v", c.name, err)
		}
	}

	invert(t, segment, 1000, 0xff)
	eventually.Succeeds(t, func() error {
		report := fmt.Sprint(step(t.Context()))
		for _, c := range cases {
			_, missing := os.Stat(data + c.suffix)
			named := strings.Contains(report, "data"+c.suffix+" ")
			if exists := missing == nil; exists != c.stays || named != c.stays {
				return fmt.Errorf("%s exists: %t, and is named: %t, want %t; the task returned %s", c.name, exists, named, c.stays, report)
			}
		}
		return nil
	})
}

// A node whose downloads fail receives the snapshot through Raft, and still links the segments that it has.
func TestRejoin_StreamKeepsSegments(t *testing.T) {
	t.Parallel()
	leader := nodetest.Start(t, "n1", nil)
	leader.RefusePeers()
	leader.Append(100)
	leader.Compact()
	leader.AwaitPacked()
	name := eventlog.SegmentName(1)
	packed, err := os.ReadFile(leader.Path(name))
	noError(t, err)
	var earlier string
	w := nodetest.Start(t, "n2", func(o *node.Options) {
		earlier = filepath.Join(o.Dir+datadir.DivergedSuffix, "logs", "main", "gen-000001", "log", name)
		noError(t, errors.Join(os.MkdirAll(filepath.Dir(earlier), 0o700), os.WriteFile(earlier, packed, 0o600)))
	}, leader.Gossip)
	w.GiveUpFetchesAtOnce()
	w.Await(leader)
	w.Expect("snapshot fetched", 0)
	old, err := os.Stat(earlier)
	noError(t, err)
	if now, err := os.Stat(w.Path(name)); err != nil || !os.SameFile(old, now) {
		t.Errorf("%s is another file after the rejoin (%v), want the node's own", name, err)
	}
}

// The data that was moved aside has the cluster's segments, but another history has wiped their payloads.
func TestRejoin_IgnoresForeignWipes(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	v.everyNode()
	name := v.Machine().Storage().DurableSegments()[2].Name
	v.Stop()
	v.breakPipeline()
	want := v.Read(name)
	wiped := slices.Clone(want)
	_, err := eventlog.WipeCopy(name, wiped, true, func(uint64, []byte) bool { return true })
	noError(t, errors.Join(err, os.WriteFile(v.Path(name), wiped, 0o600)))
	noError(t, os.WriteFile(filepath.Join(v.Options.Dir, "raft", datadir.RejoinNote), []byte("another-log"), 0o600))
	noError(t, os.Rename(v.Options.Dir, v.Options.Dir+datadir.DivergedSuffix))
	v.Start()
	v.Await(v.peers[0])
	if got := v.Read(name); !slices.Equal(got, want) {
		t.Errorf("%s has changed (wiped: %t), want the cluster's payloads", name, slices.Equal(got, wiped))
	}
}

// No file is corrupt, but the node cannot apply its next entry without a payload that has been overwritten.
func TestRejoin_TooFarBehind(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	err := v.NoteFatal(fmt.Errorf("apply entry 7: %w", fsm.ErrTooFarBehind))
	if !errors.As(err, new(*node.RestartError)) {
		t.Fatalf("fatal error = %v, want a *RestartError", err)
	}
	v.Stop()
	if rejoined, err := v.revive(); !rejoined || err != nil {
		t.Errorf("got rejoined = %t and error %v, want a rejoin", rejoined, err)
	}
}
