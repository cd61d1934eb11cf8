package latecalls

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/jepsen-lite/proxy"
)

const (
	operators       = 3
	callsPerRound   = 40 // of each operator
	callsPerSubject = 8  // consecutive calls for one subject, so that late attempts meet newer changes
	keptRequests    = 4  // how many requests a gateway may keep beyond the call that follows them
)

// operator makes one call at a time. Its fields belong to the goroutine that runs it.
type operator struct {
	name              string
	random            *rand.Rand
	gateway           *gateway
	disturbed, direct *client.Client

	steps      int
	current    string // the subject of the latest step
	subjects   map[string]subject
	calls      map[string][]string // by subject
	violations map[string]error    // by subject; the model of such a subject is no longer valid
}

func newOperator(t *testing.T, c *cluster, number int, seed uint64) *operator {
	o := &operator{
		name:     fmt.Sprint("operator", number),
		random:   rand.New(rand.NewPCG(seed, uint64(number))),
		gateway:  &gateway{running: t.Context(), random: rand.New(rand.NewPCG(seed, uint64(operators+number)))},
		steps:    number * callsPerSubject, // so that a fault meets calls of several kinds
		subjects: newSubjects(), calls: map[string][]string{}, violations: map[string]error{},
	}
	p, err := proxy.Start(c.urls, o.gateway.filter)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	connect := func(urls []string) *client.Client { // the clients do not prefer the leader, so followers forward many of their calls
		first := number % len(urls)
		connected, err := client.New(client.Config{
			Nodes: slices.Concat(urls[first:], urls[:first]), Fixed: true,
			AttemptTimeout: time.Second, RetryFor: eventually.Limit, MaxBackoff: 50 * time.Millisecond,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { connected.Close() })
		return connected
	}
	o.disturbed = connect(p.URLs)
	o.direct = connect(c.urls)
	return o
}

// step makes a random call, lets the gateway deliver some earlier attempts, and then checks the state.
func (o *operator) step(ctx context.Context) {
	if o.steps%callsPerSubject == 0 {
		names := slices.Sorted(maps.Keys(o.subjects))
		o.current = names[(o.steps/callsPerSubject)%len(names)]
	}
	o.steps++
	name := o.current
	if o.violations[name] != nil {
		return
	}
	o.check(ctx, name) // the call could hide what a late attempt has done
	call, err := o.subjects[name].change(ctx, o)
	o.calls[name] = append(o.calls[name], call)
	if err != nil {
		o.violate(name, fmt.Errorf("the last call failed: %w", err))
	}
	o.gateway.deliver(keptRequests)
}

func (o *operator) check(ctx context.Context, name string) {
	got, err := o.subjects[name].observe(ctx, o)
	if want := o.subjects[name].model(); err == nil && got != want {
		err = fmt.Errorf("the state is %q, want %q", got, want)
	}
	if err != nil {
		o.violate(name, err)
	}
}

func (o *operator) violate(name string, err error) {
	if o.violations[name] == nil {
		o.violations[name] = fmt.Errorf("%s, after the calls [%s]: %w", o.name, strings.Join(o.calls[name], ", "), err)
	}
}

// scripts/jepsen-bugs.sh runs this test on nodes with deliberate bugs, and prints the names of the subtests that fail.
func TestLateCalls(t *testing.T) {
	sample.Long(t)
	seed := sample.Seed(t)
	c := startCluster(t)
	var all []*operator
	for number := range operators {
		all = append(all, newOperator(t, c, number, seed))
	}

	for range sample.Size(1, 5) {
		for _, fault := range []func(leader int){c.pause, c.kill} {
			runRound(t, all, c.awaitLeader(), fault)
		}
	}
	c.awaitLeader()

	var sum totals
	for _, o := range all {
		o.gateway.deliver(0)
		for name := range o.subjects {
			o.check(t.Context(), name)
		}
		o.gateway.mu.Lock()
		sum.lost += o.gateway.totals.lost
		sum.late += o.gateway.totals.late
		o.gateway.mu.Unlock()
	}
	t.Logf("the gateways lost %d responses, and delivered %d requests late", sum.lost, sum.late)
	for name := range newSubjects() {
		t.Run(name, func(t *testing.T) {
			for _, o := range all {
				if err := o.violations[name]; err != nil {
					t.Error(err)
				}
			}
		})
	}
	if least := callsPerRound / 2; !t.Failed() && min(sum.lost, sum.late) < least {
		t.Errorf("the run shows too little: want at least %d lost responses and as many late requests", least)
	}
}

// runRound lets all operators make their calls, and injects a fault once each has made some.
func runRound(t *testing.T, all []*operator, leader int, fault func(leader int)) {
	ctx, cancel := context.WithCancel(t.Context())
	var begun, finished sync.WaitGroup
	defer finished.Wait()
	defer cancel() // the fault may end the test while the leader is paused
	begun.Add(len(all))
	for _, o := range all {
		finished.Go(func() {
			for i := range callsPerRound {
				if i == callsPerRound/4 {
					begun.Done()
				}
				o.step(ctx)
			}
		})
	}
	begun.Wait()
	fault(leader)
	finished.Wait()
}
