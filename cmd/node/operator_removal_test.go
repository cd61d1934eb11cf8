package main

import (
	"cmp"
	"context"
	"flag"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

var seedFlag = flag.Uint64("seed", 0, "seed of the random tests; 0 means TEST_SEED")

// remove asks a node to remove a member permanently.
func (p *process) remove(id string) (answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	return p.request(ctx, http.MethodDelete, "/v1/cluster/members/"+id, "")
}

// departure is a two-node cluster from which one node will be removed.
type departure struct {
	*group
	goes, stays, asked *process
	told               answer
	err                error
}

// When one of two nodes is removed, the other continues, whichever leads or receives the request. Several clusters run
// concurrently to vary the timing.
func TestOperator_RemoveOneOfTwo(t *testing.T) {
	seed := cmp.Or(*seedFlag, sample.Seed(t))
	rng := rand.New(rand.NewPCG(seed, 0))
	t.Logf("-seed %d", seed)
	clusters := make([]*departure, sample.Size(5, 20))
	for i := range clusters {
		d := &departure{group: newCluster(t, 2)}
		for _, p := range d.nodes {
			p.start()
		}
		clusters[i] = d
	}
	for _, d := range clusters {
		d.ready()
		d.goes = d.leader()
		d.stays = d.others(d.goes)[0]
		if rng.IntN(2) == 0 {
			d.goes, d.stays = d.stays, d.goes
		}
		d.asked = d.nodes[rng.IntN(2)]
		appendUntil(t, d.nodes, "removal", "before")
	}
	var removals sync.WaitGroup
	for _, d := range clusters {
		id := d.goes.id()
		removals.Go(func() { d.told, d.err = d.asked.remove(id) })
	}
	removals.Wait()
	for i, d := range clusters {
		if d.err != nil || d.told.status/100 != 2 {
			t.Errorf("cluster %d, removal of %s asked of %s: %s, %v", i, d.goes.name, d.asked.name, d.told, d.err)
		}
		if _, ok := d.stays.appendOnce("removal", "after", hang); !ok {
			t.Errorf("cluster %d, after %s was removed: %s accepts no appends", i, d.goes.name, d.stays.name)
		}
	}
}

// A lost node is replaced, and then the cluster shrinks to one node. Removals that would lose the quorum are rejected with a
// reason, and appends work after each step.
func TestOperator_RemoveAllButOne(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	last, second := c.nodes[0], c.nodes[1]
	c.nodes[2].kill()
	o := newOperator(t, "recovery.md", "Lost a node")
	o.service("restart")
	c.nodes[2].start()
	status := o.next("cairn cluster status")
	o.sees(last, status, "3 of 3 voters alive")
	c.nodes[2].kill()
	o.sees(last, status, "2 of 3 voters alive: one more failure stops the cluster; dead: node-3")
	dead := c.add()
	dead.start()
	eventually.True(t, "the new node is a member", func() bool { return roleOf(last, dead) != "" }) // it is not ready until it votes
	o.does(last, o.next("cairn cluster remove node-3"), "", "removed ")
	dead.waitReady()
	o.sees(last, status, "3 of 3 voters alive")
	o.done()
	ids := map[*process]string{last: last.id(), second: second.id(), dead: dead.id()}
	dead.kill()
	for _, step := range []struct {
		what, id string
		refusal  string // part of the error; empty if the removal succeeds
	}{
		{"one that never was", "nobody", "nobody"},
		{"one of the two that are left of three", ids[second], "too few"},
		{"the dead one", ids[dead], ""},
		{"the dead one again", ids[dead], ""},
		{"the last but one", ids[second], ""},
		{"the last", ids[last], "no other voter"},
	} {
		a, err := last.remove(step.id)
		if err != nil || (a.status/100 == 2) != (step.refusal == "") || !strings.Contains(a.String(), step.refusal) {
			t.Errorf("removal of %s: %s, %v, want %q", step.what, a, err, step.refusal)
		}
		appendUntil(t, []*process{last}, "s", step.what)
	}
}
