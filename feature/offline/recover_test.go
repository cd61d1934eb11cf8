package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/samefiles"
	"cairn/internal/testutil/sample"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// When the surviving node stopped, its Raft log had testStored entries. It had applied testApplied of them, five after its last
// durable checkpoint.
const (
	testApplied = testEntries + 5
	testStored  = testEntries + 9
)

// memoryRaft is a survivor's Raft storage, with the entries in memory and the term in a file.
type memoryRaft struct {
	fs   vfs.FS
	logs []*raft.Log
}

func (r *memoryRaft) Read() (RaftRemains, error) {
	term, err := r.Term()
	return RaftRemains{Entries: r.logs, Term: term}, err
}

func (r *memoryRaft) Reset(term uint64) error { return r.SetTerm(term) }

const testStable = testDir + "/raft/stable.db"

func (r *memoryRaft) Term() (term uint64, err error) {
	f, err := r.fs.Open(testStable)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	b := make([]byte, 20)
	n, _ := f.Read(b)
	_, _ = fmt.Sscanf(string(b[:n]), "term %d", &term) // the initial contents, "stable", mean term zero
	return term, nil
}

func (r *memoryRaft) SetTerm(term uint64) error {
	return snapshot.ReplaceFile(r.fs, testStable, fmt.Append(nil, "term ", term))
}

// survivor is the data directory and Raft log of a stopped node. The log ends with a three-server configuration and, optionally,
// a cluster version upgrade and entries that use it. With an upgrade, the node was shut down gracefully; otherwise it was killed.
type survivor struct {
	base   *crashfs.MemFS
	logs   []*raft.Log
	before []event.Event // the events that the node had applied
	all    []event.Event // before, plus the events of the unapplied entries
	guards bool          // a guard forbids negative balances, and n9 was permanently removed
}

func newSurvivor(t *testing.T, version uint32) *survivor {
	t.Helper()
	s := &survivor{base: crashfs.New()}
	madeNode(t, s.base)
	n, err := startNode(s.base, 1000)
	must(t, err)
	_, err = n.apply(entries(testEntries, testApplied))
	must(t, err)
	s.before, err = n.events()
	must(t, err)
	if version > 0 {
		must(t, n.stop())
		n, err = startNode(s.base, 1000)
		must(t, err)
	}
	dead := clone(s.base, 100, 1)

	s.logs = entries(10, testStored)
	next := func(l raft.Log) *raft.Log {
		l.Index, l.Term = s.logs[len(s.logs)-1].Index+1, 4
		return &l
	}
	members := raft.Configuration{Servers: []raft.Server{{ID: "n2", Address: "n2:1"}, {ID: raft.ServerID(n.dir.Server()), Address: "n1:1"}, {ID: "n3", Address: "n3:1"}}}
	s.logs = append(s.logs, next(raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}))
	_, err = n.apply(s.logs)
	must(t, err)
	if s.guards = version > 0; s.guards {
		propose := func(c event.Command, err error) {
			t.Helper()
			must(t, err)
			s.logs = append(s.logs, next(raft.Log{Data: event.EncodeEntry(nil, 5, [][]byte{event.EncodeCommand(nil, &c)})}))
			outcomes, err := n.apply(s.logs[len(s.logs)-1:])
			if err != nil || !outcomes[0].OK() {
				t.Fatalf("%+v, %v", outcomes, err)
			}
		}
		propose(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: version}))
		propose(event.SystemCommand(event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "n9"}))
		propose(rows.DefineCommand(n.machine, "account", []byte(`{"match":{"category":"account"},"init":{"n":0},
			"when":{"*":"{'n': state.n + event.data.amount}"},"guards":{"Withdrawn":[{"rule":"state.n + event.data.amount >= 0"}]}}`)))
		_, building := n.machine.Catalog().Find("account")
		_, position := n.machine.Applied()
		propose(rows.LiveCommand(building, position))
	}
	s.all, err = n.events()
	must(t, err)
	must(t, n.stop())
	if len(s.all) < len(s.before)+6 {
		t.Fatalf("%d events, %d before", len(s.all), len(s.before))
	}
	s.base = crashfs.New()
	if ok, err := vfs.Clone(dead, s.base, "/srv", "/srv", vfs.CloneSync); err != nil || !ok {
		t.Fatal(err)
	}
	must(t, snapshot.SyncDir(s.base, "/"))
	return s
}

func (s *survivor) options(fs vfs.FS) RecoverOptions {
	return RecoverOptions{
		FS: fs, Dir: testDir, Now: func() time.Time { return time.Unix(1<<30, 0) },
		Ask:  func(context.Context, string, raft.Server) *Survivor { return nil },
		Raft: &memoryRaft{fs, s.logs},
	}
}

func (s *survivor) recover(fs vfs.FS) (*Recovery, Recovered, error) {
	r, err := BeginRecovery(context.Background(), s.options(fs))
	if err != nil {
		return nil, Recovered{}, err
	}
	done, err := r.Finish(context.Background())
	return r, done, errors.Join(err, r.Close())
}

// judge starts the node and reports whether it was recovered. It returns an error unless the node is either unchanged or
// completely recovered.
func (s *survivor) judge(fs vfs.FS) (recovered bool, err error) {
	n, err := startNode(fs, 1000)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, n.stop()) }()
	events, err := n.events()
	if err != nil {
		return false, err
	}
	meta, _, err := n.store.Newest()
	if err != nil {
		return false, err
	}
	if n.machine.LogID() == testLogID {
		if tail := n.machine.TailIndex(); tail > 4+testApplied {
			return false, fmt.Errorf("the old node seems to have applied entry %d", tail)
		}
		if n.dir.LogID() != testLogID || !reflect.DeepEqual(events, s.before[:len(events)]) || len(meta.Configuration.Servers) > 0 {
			return false, fmt.Errorf("the old node of log %s has %d events and %+v", n.dir.LogID(), len(events), meta)
		}
		return false, nil
	}
	last := events[len(events)-1]
	var said event.LogRestored
	if err := json.Unmarshal(last.Data, &said); err != nil {
		return true, err
	}
	want := event.LogRestored{LogID: n.machine.LogID(), From: testLogID, Position: uint64(len(s.before)), Recovered: true}
	index, position := n.machine.Applied()
	term, err := (&memoryRaft{fs: fs}).Term()
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.dir.Server()), Address: "n1:1"}}}
	switch {
	case err != nil:
		return true, err
	case said != want || n.dir.LogID() != want.LogID || last.Type != event.TypeLogRestored || !reflect.DeepEqual(events[:len(events)-1], s.all):
		return true, fmt.Errorf("%d events, the last %+v says %+v, want %+v after %d", len(events), last, said, want, len(s.all))
	case index != s.logs[len(s.logs)-1].Index+1 || position != uint64(len(events)) || meta.Index != index || meta.Term < 5 || term < meta.Term || !reflect.DeepEqual(meta.Configuration, alone):
		return true, fmt.Errorf("index %d, position %d, term %d, snapshot %+v", index, position, term, meta)
	}
	// The node deduplicates retries, even of appends that were only in the Raft log, and accepts new appends.
	retry, fresh := entry(testStored-1), entry(testStored)
	retry.Index, fresh.Index = index+1, index+2
	outcomes, err := n.apply([]*raft.Log{retry, fresh})
	if err != nil {
		return true, err
	}
	if outcomes[0].Code != event.Duplicate || outcomes[1].Code != event.ConditionFailed || !outcomes[3].OK() || outcomes[3].First != position+1 {
		return true, fmt.Errorf("decided %+v", outcomes)
	}
	c := event.Command{Kind: event.KindAppend, Append: event.Append{Events: []event.Event{{Stream: "account-1", Type: "Withdrawn", ID: "w", Data: []byte(`{"amount":-100000}`)}}}}
	outcomes, err = n.apply([]*raft.Log{{Index: index + 3, Data: event.EncodeEntry(nil, 6, [][]byte{event.EncodeCommand(nil, &c)})}})
	if err != nil || (outcomes[0].Code == event.GuardFailed) != s.guards || n.machine.Removed("n9") != s.guards {
		return true, fmt.Errorf("guards and removed members: %+v, %v", outcomes, err)
	}
	return true, nil
}

// A recovery turns a stopped node into a single-node cluster with the events of its event log and Raft log. From cluster version
// 3, it does not rewrite sealed segments.
func TestRecover(t *testing.T) {
	for _, version := range []uint32{0, event.ClusterVersionRecovery} {
		s := newSurvivor(t, version)
		fs := clone(s.base, 100, 1)
		segments := func() map[string]string {
			found, err := snapshot.Inspect(fs, testDir+"/logs/main", testDir+"/raft/snapshots")
			must(t, err)
			all := make(map[string]string)
			for _, path := range filesBelow(t, fs, found.LogDir) {
				all[fs.PathBase(path)] = string(readFile(t, fs, path))
			}
			return all
		}
		old := segments()
		r, done, err := s.recover(fs)
		must(t, err)
		if r.Applied != uint64(len(s.before)) || r.Position != uint64(len(s.all)) || r.LogID != testLogID || len(r.Others) != 2 ||
			done.Common != r.Applied || done.Position != r.Position || done.From != testLogID || done.LastTime != event.FormatTime(s.all[len(s.all)-1].Time) {
			t.Errorf("version %d: recovered %+v as %+v", version, r, done)
		}
		if c := checkNode(t, fs); len(c.Findings) > 0 || len(c.Skipped) > 0 || c.Position != done.Position+1 {
			t.Errorf("version %d: found %+v", version, c)
		}
		names := slices.Sorted(maps.Keys(old))
		now := segments()
		if same := now[names[0]] == old[names[0]]; len(names) < 4 || same != (version == event.ClusterVersionRecovery) {
			t.Errorf("version %d: the first of %d segments is the same: %v", version, len(names), same)
		}
		if again, err := BeginRecovery(t.Context(), s.options(clone(s.base, 100, 1))); err != nil || again.Close() != nil {
			t.Errorf("begun and not finished: %v", err)
		}
		if recovered, err := s.judge(fs); err != nil || !recovered {
			t.Errorf("version %d: recovered: %v, %v", version, recovered, err)
		}
		left, err := fs.List(testDir + "/logs/main")
		if slices.Sort(left); err != nil || !slices.Equal(left, []string{"CURRENT", "gen-000002"}) {
			t.Errorf("version %d: %v, %v", version, left, err)
		}
	}
}

func TestRecover_Refuses(t *testing.T) {
	s := newSurvivor(t, 0)
	alive := &Survivor{ID: "n3", Address: "n3:1"}
	for what, c := range map[string]struct {
		spoil func(o *RecoverOptions, fs vfs.FS)
		want  string
	}{
		"another node lives": {func(o *RecoverOptions, _ vfs.FS) {
			o.Ask = func(_ context.Context, log string, s raft.Server) *Survivor {
				if log == testLogID && s.ID == "n3" && s.Address == "n3:1" {
					return alive
				}
				return nil
			}
		}, "n3 is alive at n3:1: if more than half"},
		"it is alone": {func(o *RecoverOptions, fs vfs.FS) {
			last := *s.logs[len(s.logs)-1]
			own := raft.DecodeConfiguration(last.Data).Servers[1]
			last.Data = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{own}})
			o.Raft = &memoryRaft{fs, append(slices.Clone(s.logs[:len(s.logs)-1]), &last)}
		}, "is already the only member of a cluster"},
	} {
		fs := clone(s.base, 100, 1)
		o := s.options(fs)
		c.spoil(&o, fs)
		if _, err := BeginRecovery(t.Context(), o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
		if names, err := fs.List(testDir + "/logs/main"); err != nil || len(names) != 2 {
			t.Errorf("%s: it has left %v, %v", what, names, err)
		}
	}
	// Another node starts while the recovery is waiting for confirmation.
	fs := clone(s.base, 100, 1)
	o := s.options(fs)
	var begun atomic.Bool
	o.Ask = func(context.Context, string, raft.Server) *Survivor {
		if begun.Load() {
			return alive
		}
		return nil
	}
	r, err := BeginRecovery(t.Context(), o)
	must(t, err)
	begun.Store(true)
	if _, err := r.Finish(t.Context()); !errors.As(err, new(*SurvivorsError)) {
		t.Errorf("Finish = %v", err)
	}
	must(t, r.Close())
	if recovered, err := s.judge(fs); recovered || err != nil {
		t.Errorf("recovered: %v, %v", recovered, err)
	}
	if _, err := BeginRecovery(t.Context(), RecoverOptions{FS: vfs.NewMem(), Dir: "/nowhere"}); !errors.Is(err, datadir.ErrMissing) {
		t.Errorf("without a directory: %v", err)
	}
}

// A crash leaves the node either unchanged or recovered, and the recovery can be repeated.
func TestCrash_Recover(t *testing.T) {
	sample.Long(t)
	sampled := sample.OneIn(t, 4)
	for _, version := range []uint32{0, event.ClusterVersionRecovery} {
		s := newSurvivor(t, version)
		var mu sync.Mutex // Pebble removes and writes files concurrently
		var seed uint64
		seen, done := make(map[bool]int), false
		var left samefiles.Seen
		check := func(at string) {
			mu.Lock()
			defer mu.Unlock()
			for _, percent := range []int{0, 50, 100} {
				seed++
				if !done && !sampled() {
					continue
				}
				crashed := clone(s.base, percent, seed)
				if left.Again(t, crashed, percent == 50, done) {
					continue
				}
				if percent == 50 {
					if _, _, err := s.recover(clone(crashed, 100, 1)); err != nil && !errors.As(err, new(*AloneError)) {
						t.Fatalf("version %d, crash before %s, %d%% kept: again: %v", version, at, percent, err)
					}
				}
				recovered, err := s.judge(crashed)
				if err != nil || done && !recovered {
					t.Fatalf("version %d, crash before %s, %d%% kept: recovered: %v, %v", version, at, percent, recovered, err)
				}
				seen[recovered]++
			}
		}
		_, _, err := s.recover(errorfs.Wrap(s.base, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				check(fmt.Sprintf("kind %d on %s", op.Kind, op.Path))
			}
			return nil
		})))
		must(t, err)
		done = true
		check("the end")
		t.Logf("version %d: %d crashes, %v", version, seed, seen)
		if seen[false] == 0 || seen[true] == 0 {
			t.Errorf("version %d: the test tested nothing", version)
		}
	}
}

// If any single operation fails, the recovery returns an error or completes. The node is either unchanged or recovered.
func TestError_Recover(t *testing.T) {
	sample.Long(t)
	sampled := sample.OneIn(t, 6)
	s := newSurvivor(t, event.ClusterVersionRecovery)
	injected, failed := errors.New("injected failure"), 0
	var left samefiles.Seen
	for at := int64(1); ; at++ {
		if !sampled() {
			continue
		}
		mem := clone(s.base, 100, 1)
		var n atomic.Int64
		_, _, err := s.recover(errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
			if n.Add(1) == at {
				return injected
			}
			return nil
		})))
		if err != nil {
			failed++
		}
		if after := clone(mem, 100, uint64(at)); !left.Again(t, after, err == nil) {
			recovered, jerr := s.judge(after)
			if jerr != nil || err == nil && !recovered {
				t.Fatalf("operation %d fails: it says %v; recovered: %v, %v", at, err, recovered, jerr)
			}
		}
		if n.Load() < at {
			break
		}
	}
	if failed == 0 {
		t.Error("no failure was noticed")
	}
}

func TestSurvivorsError(t *testing.T) {
	got := (&SurvivorsError{[]Survivor{{ID: "n2", Address: "n2:1"}, {ID: "n1", Address: "n1:1", Successor: "next"}, {ID: "n3", Address: "n3:1", Doubt: "why!"}}}).Error()
	if !strings.Contains(got, "; n1 at n1:1 was recovered as log next: start this node with an empty directory") || !strings.HasPrefix(got, "n2 is alive at n2:1: ") || !strings.HasSuffix(got, "; n3 may be alive, because something responds at n3:1 (why!): stop it, or if it is lost and something else uses its address, give --lost n3") {
		t.Errorf("it says %s", got)
	}
}
