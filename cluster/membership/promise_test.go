package membership

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"cairn/cluster/wire"
)

func TestPromise_Rules(t *testing.T) {
	p := func(coordinator, attempt string) *promise {
		return &promise{Coordinator: coordinator, Attempt: attempt}
	}
	t.Run("one coordinator at a time", func(t *testing.T) {
		f := &bootstrapState{store: &memoryPromise{}}
		if err := f.accept(p("a", "1")); err != nil {
			t.Fatal(err)
		}
		if err := f.accept(p("b", "2")); err == nil || !f.wanted() {
			t.Errorf("accepted a second coordinator: %v", err)
		}
		if err := f.begin(p("c", "3")); err == nil {
			t.Error("began its own attempt while bound")
		}
		if err := f.accept(p("a", "4")); err != nil || f.promised().Attempt != "4" || f.wanted() {
			t.Errorf("new attempt of the same coordinator: %v", err)
		}
		if err := f.release("1"); err != nil || f.promised() == nil {
			t.Error("a late answer about an old attempt released a newer promise")
		}
		if err := f.release("4"); err != nil || f.promised() != nil {
			t.Error("not released")
		}
	})
	t.Run("a promise ends an own attempt", func(t *testing.T) {
		f := &bootstrapState{store: &memoryPromise{}}
		own := p("c", "1")
		if err := f.begin(own); err != nil {
			t.Fatal(err)
		}
		if err := f.accept(p("a", "2")); err != nil {
			t.Fatal(err)
		}
		if f.commit(own) == nil {
			t.Error("went on with an attempt it had given up")
		}
	})
	t.Run("no way back from writing", func(t *testing.T) {
		f := &bootstrapState{store: &memoryPromise{}}
		own := p("c", "1")
		if err := f.begin(own); err != nil {
			t.Fatal(err)
		}
		if err := f.commit(own); err != nil || f.promised().Attempt != "1" {
			t.Fatalf("did not commit: %v", err)
		}
		if f.giveUp(false) {
			t.Error("gave up what is being written")
		}
		if err := f.accept(p("a", "2")); err == nil {
			t.Error("made a promise while writing")
		}
	})
	t.Run("over with an attempt", func(t *testing.T) {
		f := &bootstrapState{store: &memoryPromise{}}
		if err := f.accept(p("a", "1")); err != nil {
			t.Fatal(err)
		}
		other := p("b", "2")
		if err := f.accept(other); err == nil {
			t.Error("left its coordinator")
		}
		other.Over = []string{"1"}
		if err := f.accept(other); err != nil || f.promised().Coordinator != "b" {
			t.Errorf("stays bound to an attempt that is over: %v", err)
		}
		if err := f.release("2"); err != nil || f.promised() == nil || f.promised().Attempt != "1" {
			t.Errorf("after the other attempt came to nothing it is bound by %v, %v", f.promised(), err)
		}
	})
	t.Run("a full disk", func(t *testing.T) {
		f := &bootstrapState{store: &brokenPromise{}}
		if err := f.accept(p("a", "1")); !errors.Is(err, errDisk) || f.promised() != nil {
			t.Errorf("accept: %v", err)
		}
	})
}

// memoryPromise is a PromiseStore in memory.
type memoryPromise struct{ b []byte }

func (s *memoryPromise) Load() ([]byte, error) { return s.b, nil }

func (s *memoryPromise) Save(b []byte) error {
	s.b = b
	return nil
}

// promise returns the stored promise, nil if there is none.
func (s *memoryPromise) promise() *promise {
	f := bootstrapState{store: s}
	if err := f.load(); err != nil {
		panic(err)
	}
	return f.promise
}

func TestPromise_Stored(t *testing.T) {
	store := &memoryPromise{}
	want := &promise{Coordinator: "a", Attempt: "1", Servers: []listedServer{{"a", "x:1"}, {"b", "y:2"}}}
	if err := (&bootstrapState{store: store}).accept(want); err != nil {
		t.Fatal(err)
	}
	restarted := &bootstrapState{store: store}
	if err := restarted.load(); err != nil || !reflect.DeepEqual(restarted.promised(), want) {
		t.Errorf("after a restart: %+v, %v", restarted.promised(), err)
	}
	if err := restarted.clear(); err != nil || store.b != nil {
		t.Errorf("after the promise was kept: %q, %v", store.b, err)
	}
	if _, err := New(&Config{NodeID: "a", Memory: &forgetful{}, Promise: &memoryPromise{b: []byte("{")}},
		Deps{Log: &memberSM{}, Server: wire.Server{}}); err == nil {
		t.Error("a node with a damaged promise starts")
	}
}

// world is a model of nodes that form clusters. Its network loses, delays and reorders messages,
// and the nodes' views of the members can be completely wrong.
type world struct {
	rng      *rand.Rand
	formers  map[string]*bootstrapState
	stores   map[string]*memoryPromise
	state    map[string]bool     // has Raft state
	attempts map[string]*attempt // attempts of the coordinators, by node
	written  map[string]*promise // bootstrap configurations that were written, by coordinator
	late     map[string][]func() // answers in flight, by receiver
}

type attempt struct {
	p   *promise
	oks map[string]bool // nodes that have promised, as far as the coordinator knows
}

// If two bootstrap configurations share a member, at most one of them can ever reach a quorum, whatever the nodes' views, network
// errors and restarts.
func TestPromise_ListsNeverCompete(t *testing.T) {
	t.Parallel()
	rng := memberSeed(t)
	wrote, shared := 0, 0
	for range 6000 {
		w := &world{
			rng: rng, formers: map[string]*bootstrapState{}, stores: map[string]*memoryPromise{}, state: map[string]bool{},
			attempts: map[string]*attempt{}, written: map[string]*promise{}, late: map[string][]func(){},
		}
		for _, id := range worldIDs {
			w.stores[id] = &memoryPromise{}
			w.formers[id] = &bootstrapState{store: w.stores[id]}
		}
		for i := range 120 {
			w.step(strconv.Itoa(i))
		}
		for x, p := range w.written {
			wrote++
			for y, q := range w.written {
				if x >= y || !slices.ContainsFunc(p.Servers, func(s listedServer) bool { return slices.Contains(q.Servers, s) }) {
					continue
				}
				shared++
				if w.compete(p, q) {
					t.Fatalf("%s wrote %+v, %s wrote %+v; promises are %v", x, *p, y, *q, w.stores)
				}
			}
		}
	}
	t.Logf("%d lists written, %d pairs share a member", wrote, shared)
	if wrote < 1000 || shared == 0 {
		t.Errorf("only %d lists were written, %d pairs share a member", wrote, shared)
	}
}

// compete reports whether two bootstrap configurations could both reach a quorum. A server that has promised neither can join
// either.
func (w *world) compete(p, q *promise) bool {
	needs := func(one, other *promise) (missing int, undecided int) {
		missing = len(one.Servers)/2 + 1
		for _, s := range one.Servers {
			bound := w.stores[s.ID].promise()
			switch {
			case bound != nil && bound.Attempt == one.Attempt:
				missing--
			case bound == nil && slices.Contains(other.Servers, s):
				undecided++
			case bound == nil:
				missing--
			}
		}
		return max(missing, 0), undecided
	}
	forP, undecided := needs(p, q)
	forQ, _ := needs(q, p)
	return forP+forQ <= undecided
}

var worldIDs = []string{"a", "b", "c"}

func (w *world) step(nonce string) {
	id := worldIDs[w.rng.IntN(len(worldIDs))]
	switch f := w.formers[id]; w.rng.IntN(15) {
	case 0, 1: // a node sees some others and tries to form a cluster with them
		w.begin(id, nonce)
	case 2, 3, 4, 5: // a promise is requested; the answer may be late or lost
		a := w.attempts[id]
		if a == nil {
			return
		}
		to := a.p.Servers[w.rng.IntN(len(a.p.Servers))].ID
		if to != id && !w.state[to] && w.formers[to].accept(a.p) == nil {
			w.answer(id, func() { a.oks[to] = true })
		}
	case 6, 7: // the coordinator commits if all have promised
		w.commit(id)
	case 8, 9: // the coordinator is asked to give up
		if p := f.promised(); p != nil && w.formers[p.Coordinator].giveUp(w.state[p.Coordinator]) {
			w.answer(id, func() { _ = w.formers[id].release(p.Attempt) })
		}
	case 10: // late answers arrive
		for _, arrive := range w.late[id] {
			arrive()
		}
		w.late[id] = nil
	case 12, 13, 14: // the coordinator is silent, so the nodes that promised it agree on another configuration
		w.overcome(id, nonce)
	case 11: // a restart: the node loses what is not on disk, and the answers in flight
		w.formers[id] = &bootstrapState{store: w.stores[id]}
		_ = w.formers[id].load() // the in-memory store cannot fail
		delete(w.attempts, id)
		delete(w.late, id)
	}
}

func (w *world) begin(id, nonce string) {
	if w.state[id] {
		return
	}
	p := &promise{Coordinator: id, Attempt: nonce, Servers: []listedServer{{ID: id}}}
	for _, at := range w.rng.Perm(len(worldIDs))[:1+w.rng.IntN(2)] {
		if s := (listedServer{ID: worldIDs[at]}); s.ID != id {
			p.Servers = append(p.Servers, s)
		}
	}
	if w.formers[id].begin(p) == nil {
		w.attempts[id] = &attempt{p: p, oks: map[string]bool{id: true}}
	}
}

// overcome models Membership.overcome: the nodes that promised a silent coordinator try to bootstrap without it.
func (w *world) overcome(id, nonce string) {
	bound := w.formers[id].promised()
	if bound == nil || w.state[id] {
		return
	}
	p := &promise{Coordinator: id, Attempt: nonce}
	for _, s := range bound.Servers {
		if s.ID != bound.Coordinator && !w.state[s.ID] {
			p.Servers = append(p.Servers, s)
		}
	}
	for _, s := range p.Servers {
		bound := w.formers[s.ID].promised()
		if bound == nil {
			continue
		}
		here := 0
		for _, l := range bound.Servers {
			if slices.Contains(p.Servers, l) {
				here++
			}
		}
		if here <= len(bound.Servers)/2 {
			return
		}
		p.Over = append(p.Over, bound.Attempt)
	}
	if w.formers[id].begin(p) != nil {
		return
	}
	a := &attempt{p: p, oks: map[string]bool{id: true}}
	w.attempts[id] = a
	for _, s := range p.Servers { // usually they agree at once
		if s.ID != id && w.rng.IntN(4) > 0 && w.formers[s.ID].accept(p) == nil {
			a.oks[s.ID] = true
		}
	}
}

func (w *world) commit(id string) {
	a := w.attempts[id]
	if a == nil || w.state[id] || len(a.oks) < len(a.p.Servers) || w.formers[id].commit(a.p) != nil {
		return
	}
	w.written[id] = a.p
	w.state[id] = true
	w.formers[id].written()
}

func (w *world) answer(to string, arrive func()) {
	if w.rng.IntN(2) == 0 {
		arrive()
	} else {
		w.late[to] = append(w.late[to], arrive)
	}
}
