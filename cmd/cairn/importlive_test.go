package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/client/process"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
	"cairn/jepsen-lite/mistakes"
	"cairn/server/node/nodetest"
)

// countingMarks is a projection that counts the live and the past events of orders.
const countingMarks = `{"match":{"category":"order"},"key":"'all'","init":{"live":0,"past":0},
	"when":{"*":"event.history ? {'past': state.past + 1} : {'live': state.live + 1}"}}`

// Imports share streams, tags and types with live traffic, while workers run and the leader changes or is killed. Every live
// event must have each of its effects once. History must reach only the projections and the group that has asked for it.
//
// scripts/jepsen-bugs.sh runs this test on nodes with deliberate bugs, and prints the names of the subtests that fail.
func TestHistory_BesideLiveTraffic(t *testing.T) {
	t.Parallel()
	nodes := startProcesses(t)
	s := &liveShop{processNode: connectTo(t, nodes.addresses()...), nodes: nodes, random: rand.New(rand.NewPCG(sample.Seed(t), 0))}
	nodes.awaitLeader(s.client)
	s.defineLive("early", countingMarks)
	stopWorkers := s.startWorkers()

	for range sample.Size(1, 4) {
		for _, i := range s.random.Perm(2 * endings) {
			s.importBesideTraffic(i < endings, ending(i%endings))
		}
	}
	nodes.awaitLeader(s.client) // the last node that was killed must restart too
	for _, group := range []string{"mail", "search", "hook", "ship"} {
		s.awaitIdle(group)
	}
	stopWorkers()

	orders, got := s.readBack()
	t.Run("log", func(t *testing.T) { s.checkLog(t, orders) })
	for actor, want := range expectedEffects(t, orders) {
		t.Run(actor, func(t *testing.T) { got[actor].check(t, want) })
	}
	if t.Failed() {
		return
	}

	// A rebuild, a replay and a restored backup still tell history from live events.
	counts := fmt.Sprintf(`{"live":%d,"past":%d}`, len(s.live), len(s.past))
	s.defineLive("late", countingMarks)
	s.awaitState("early", "all", counts)
	s.awaitState("late", "all", counts)
	s.mustRun("group", "seek", "mail", "--from-start")
	s.expectWaiting("mail", len(s.live))
	saved := filepath.Join(t.TempDir(), "backup")
	s.mustRun("backup", saved)
	restored, _ := nodetest.Restore(t, "r1", saved)
	connectTo(t, restored.URL()).expectWaiting("mail", len(s.live))
}

// ending is what happens to an import after the leader has changed.
type ending int

const (
	continues ending = iota // it completes, and is then repeated
	repeated                // it is interrupted, and repeated
	resumed                 // it is interrupted, and resumed at the line that it has printed
	endings   = iota
)

// liveShop generates the events of orders, and runs their consumers. Its fields belong to the test's goroutine, except for posts.
type liveShop struct {
	*processNode
	nodes      *nodeProcesses
	random     *rand.Rand
	live, past []event.Event // in the order in which they were sent

	mu    sync.Mutex
	posts []event.Event // the stream and ID of each event that the webhook has accepted; guarded by mu
}

// generate returns the events of the next import, mixed with live ones. A quarter of the orders have only history.
func (s *liveShop) generate() (mixed []event.Event, lines []string) {
	const size, orders = 80, 24
	for i := range size {
		isAtEdge := i == 0 || i == size-1 // the import must have lines before and after the leader changes
		e := event.Event{Type: []string{"Placed", "Paid"}[s.random.IntN(2)], History: isAtEdge || s.random.IntN(4) > 0}
		order := s.random.IntN(orders)
		if !e.History {
			order = s.random.IntN(orders * 3 / 4)
		}
		e.ID = fmt.Sprint("e", len(s.live)+len(s.past))
		e.Stream = fmt.Sprint("order-", order)
		e.Tags = []string{fmt.Sprint("order:", order)}
		mixed = append(mixed, e)
		if e.History {
			s.past = append(s.past, e)
			lines = append(lines, fmt.Sprintf(`{"stream":%q,"tags":[%q],"type":%q,"id":%q}`+"\n", e.Stream, e.Tags[0], e.Type, e.ID))
		} else {
			s.live = append(s.live, e)
		}
	}
	return mixed, lines
}

var resumeAdvice = regexp.MustCompile(`--from-line (\d+)`)

// importBesideTraffic pipes history into an import while a client appends live events. Midway, it kills the leader or transfers
// its leadership. It then imports the same lines from a file.
func (s *liveShop) importBesideTraffic(killsLeader bool, end ending) {
	t := s.t
	mixed, lines := s.generate()
	file := writeFile(t, "past.ndjson", strings.Join(lines, ""))
	faultAt := len(mixed)/4 + s.random.IntN(len(mixed)/2)

	var running sync.WaitGroup
	defer running.Wait()
	live := make(chan event.Event)
	defer close(live)
	running.Go(func() {
		for e := range live {
			if _, err := s.client.Append(t.Context(), e.Stream, []event.Event{e}); err != nil {
				t.Errorf("append %s: %v", e.ID, err)
			}
		}
	})

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	in, pipe := io.Pipe()
	defer pipe.Close()
	var code int
	var report string
	ended := make(chan struct{})
	running.Go(func() {
		defer close(ended)
		defer in.Close()
		code, _, report = s.command(ctx, in, "import", "--history")
	})

	leader := s.nodes.awaitLeader(s.client)
	written := 0
	for i, e := range mixed {
		if i == faultAt {
			s.changeLeader(leader, killsLeader)
			if end != continues {
				interrupt()
				<-ended
			}
		}
		if !e.History {
			live <- e
			continue
		}
		_, _ = io.WriteString(pipe, lines[written]) // it fails once the import has ended, whose exit code is checked below
		written++
		if i == 0 {
			eventually.Succeeds(t, func() error {
				_, err := s.client.EventByID(t.Context(), e.Stream, e.ID, client.ReadOptions{})
				return err
			})
		}
	}
	pipe.Close()
	<-ended
	advice := resumeAdvice.FindStringSubmatch(report)
	if end == continues && code != 0 || end != continues && (code == 0 || advice == nil) {
		t.Fatalf("import with ending %d: exit %d, %s", end, code, report)
	}

	again := []string{"import", "--history", file}
	if end == resumed {
		again = append(again, "--from-line", advice[1])
	}
	var summary struct{ Appended, Duplicate int }
	if err := json.Unmarshal([]byte(s.mustRun(again...)), &summary); err != nil {
		t.Fatal(err)
	}
	t.Logf("killed the leader: %t, ending %d, %d lines, second import: %+v", killsLeader, end, len(lines), summary)
	if hasAppended := summary.Appended > 0; hasAppended == (end == continues) {
		t.Errorf("the second import appended %d events, want some only after an interruption", summary.Appended)
	}
	if killsLeader {
		s.nodes.start(leader)
	}
}

func (s *liveShop) changeLeader(leader int, kills bool) {
	if kills {
		launch.Stop(os.Kill, eventually.Limit, s.nodes.running[leader])
		return
	}
	eventually.Succeeds(s.t, func() error { return s.client.Transfer(s.t.Context(), "") })
}

// command runs a command line that outlasts any election.
func (s *liveShop) command(ctx context.Context, stdin io.Reader, args ...string) (code int, stdout, stderr string) {
	var out, errs lockedBuffer
	err := run(ctx, append(args, "--node", s.url, "--timeout", eventually.Limit.String()), stdin, &out, &errs)
	code = cli.Report(err, &errs)
	return code, out.b.String(), errs.b.String()
}

func (s *liveShop) mustRun(args ...string) (stdout string) {
	s.t.Helper()
	code, stdout, stderr := s.command(s.t.Context(), strings.NewReader(""), args...)
	if code != 0 {
		s.t.Fatalf("%q: exit %d, %s", args, code, stderr)
	}
	return stdout
}

// effect is the data of an event of the type Effect: an actor has acted on an event.
type effect struct{ Actor, Stream, ID string }

// startWorkers starts the consumer groups mail and search, of which the latter asks for history, the webhook hook, and the
// workflow ship, which acts on its start event and on the payment that it waits for.
func (s *liveShop) startWorkers() (stop func()) {
	s.mustRun("group", "put", "mail", "--category", "order", "--lease", "5s")
	s.mustRun("group", "put", "hook", "--category", "order", "--lease", "5s")
	s.mustRun("group", "put", "search", "--category", "order", "--lease", "5s", "--history")
	stopWorkflow := s.work(process.Definition{Name: "ship", Key: "order", Begins: "Placed", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
		act := func(cause *event.Event) error {
			_, err := process.Do(p, "Effect", func(context.Context, *process.Step) (effect, error) {
				return effect{"ship", cause.Stream, cause.ID}, nil
			})
			return err
		}
		if err := act(&p.Begun); err != nil {
			return err
		}
		return act(p.Wait("Paid"))
	}})
	s.mustRun("group", "put", "ship", "--lease", "5s")

	receiver := httptest.NewServer(s.webhookReceiver())
	s.t.Cleanup(receiver.Close)
	secret := writeFile(s.t, "hook.secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")

	ctx, cancel := context.WithCancel(s.t.Context())
	var workers sync.WaitGroup
	workers.Go(func() {
		code, _, errs := s.command(ctx, strings.NewReader(""), "group", "push", "hook", receiver.URL, "--webhook-secret-file", secret, "--parallel", "4")
		if ctx.Err() == nil {
			s.t.Errorf("the webhook's worker ended early: exit %d, %s", code, errs)
		}
	})
	for _, group := range []string{"mail", "mail", "search"} {
		handle := func(ctx context.Context, d *client.Delivery) error {
			data, err := json.Marshal(effect{group, d.Event.Stream, d.Event.ID})
			if err != nil {
				return err
			}
			_, err = s.client.Append(ctx, "effects", []event.Event{{Type: "Effect", Data: data}}, client.Settles(d))
			return err
		}
		workers.Go(func() { _ = s.client.Work(ctx, group, handle, client.WorkOptions{Parallel: 8}) }) // Work only returns the error of ctx
	}
	stop = func() {
		stopWorkflow()
		cancel()
		workers.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// webhookReceiver deduplicates by webhook-id, as the manual advises, because a webhook is delivered at least once.
func (s *liveShop) webhookReceiver() http.HandlerFunc {
	seen := map[string]bool{} // guarded by s.mu
	return func(w http.ResponseWriter, r *http.Request) {
		var posted struct{ Source, ID string }
		if err := json.NewDecoder(r.Body).Decode(&posted); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if id := r.Header.Get("webhook-id"); !seen[id] {
			seen[id] = true
			s.posts = append(s.posts, event.Event{Stream: path.Base(posted.Source), ID: posted.ID})
		}
	}
}

// awaitIdle waits until a group has handled all its events. An event that it has parked is reported as a missing effect.
func (s *liveShop) awaitIdle(group string) {
	eventually.Succeeds(s.t, func() error {
		g, err := s.client.Group(s.t.Context(), group)
		if err == nil && g.Parked == 0 && g.Waiting+g.UnderWay+g.Delayed > 0 {
			return fmt.Errorf("group %s still has work: %+v", group, g)
		}
		return err
	})
}

// readBack returns the stored events of orders, and the effects of each actor.
func (s *liveShop) readBack() (orders []event.Event, byActor map[string]effects) {
	byActor = map[string]effects{"mail": {}, "search": {}, "hook": {}, "ship": {}}
	for e, err := range s.client.AllEvents(s.t.Context(), event.Filter{}, client.ReadOptions{}) {
		if err != nil {
			s.t.Fatal(err)
		}
		if event.Category(e.Stream) == "order" {
			orders = append(orders, e)
		}
		if e.Type == "Effect" {
			var did effect
			if err := json.Unmarshal(e.Data, &did); err != nil {
				s.t.Fatal(err)
			}
			byActor[did.Actor].add(event.Event{Stream: did.Stream, ID: did.ID})
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.posts {
		byActor["hook"].add(e)
	}
	return orders, byActor
}

// checkLog verifies that the log has each event once, with its mark, and in the order of its sender.
func (s *liveShop) checkLog(t *testing.T, orders []event.Event) {
	bySender := func(events []event.Event) effects {
		lists := effects{}
		for _, e := range events {
			sender := fmt.Sprint("history=", e.History)
			lists[sender] = append(lists[sender], e.ID+"/"+e.Type+"/"+e.Stream)
		}
		return lists
	}
	bySender(orders).check(t, bySender(slices.Concat(s.live, s.past)))
}

// effects lists, for each stream, the IDs of the events that an actor has acted on, in that order.
type effects map[string][]string

func (x effects) add(cause event.Event) { x[cause.Stream] = append(x[cause.Stream], cause.ID) }

func (x effects) check(t *testing.T, want effects) {
	both := maps.Clone(x)
	maps.Copy(both, want)
	for _, stream := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(x[stream], want[stream]) {
			t.Errorf("%s: got %v, want %v", stream, x[stream], want[stream])
		}
	}
}

// expectedEffects is the model. It derives the effects of each actor from the log's order.
func expectedEffects(t *testing.T, orders []event.Event) map[string]effects {
	mail, search, ship := effects{}, effects{}, effects{}
	ignored := map[string]int{} // by type, the history that a workflow would have acted on if it were live
	for _, e := range orders {
		search.add(e)
		steps := len(ship[e.Stream])
		isAwaited := steps == 0 && e.Type == "Placed" || steps == 1 && e.Type == "Paid"
		if e.History {
			if isAwaited {
				ignored[e.Type]++
			}
			continue
		}
		mail.add(e)
		if isAwaited {
			ship.add(e)
		}
	}
	if ignored["Placed"] == 0 || ignored["Paid"] == 0 {
		t.Errorf("workflows had to ignore this history: %v, want both start events and awaited events", ignored)
	}
	return map[string]effects{"mail": mail, "hook": mail, "search": search, "ship": ship}
}

func connectTo(t *testing.T, addresses ...string) *processNode {
	c, err := client.New(client.Config{Nodes: addresses, RetryFor: eventually.Limit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &processNode{testNode: &testNode{url: strings.Join(addresses, ",")}, t: t, client: c}
}

// nodeProcesses is a cluster of three processes of cairn-node, which keep their addresses when they restart.
type nodeProcesses struct {
	t       *testing.T
	program string
	nodes   [3]launch.Node
	running [3]*launch.Process
	logs    [3]bytes.Buffer // each may be read only while its process is not running
}

func startProcesses(t *testing.T) *nodeProcesses {
	dir := t.TempDir()
	c := &nodeProcesses{t: t, program: filepath.Join(dir, "cairn-node")}
	if err := testbin.Node(c.program); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		launch.Stop(os.Kill, eventually.Limit, c.running[:]...)
		for i := range c.logs {
			if t.Failed() {
				t.Logf("%s:\n%s", c.nodes[i].ID, &c.logs[i])
			}
		}
	})
	for i := range c.nodes {
		id := fmt.Sprint("n", i+1)
		c.nodes[i] = launch.Node{ID: id, Data: filepath.Join(dir, id), HTTP: testnode.FreeAddress(t), Raft: testnode.FreeAddress(t), Gossip: testnode.FreeAddress(t)}
	}
	for i := range c.nodes {
		c.start(i)
	}
	return c
}

func (c *nodeProcesses) start(i int) {
	join := []string{c.nodes[0].Gossip, c.nodes[1].Gossip, c.nodes[2].Gossip}
	cmd := exec.Command(c.program, c.nodes[i].Args(len(c.nodes), join)...)
	cmd.Env = testnode.Environment()
	if bug := os.Getenv(mistakes.Variable); bug != "" {
		cmd.Env = append(cmd.Env, mistakes.Variable+"="+bug)
	}
	cmd.Stderr = &c.logs[i]
	var err error
	if c.running[i], err = launch.Start(cmd); err != nil {
		c.t.Fatal(err)
	}
}

func (c *nodeProcesses) addresses() (all []string) {
	for _, n := range c.nodes {
		all = append(all, "http://"+n.HTTP)
	}
	return all
}

// awaitLeader waits until all nodes are ready, and returns the index of the leader.
func (c *nodeProcesses) awaitLeader(through *client.Client) (leader int) {
	for i, n := range c.nodes {
		if err := c.running[i].AwaitReady(c.t.Context(), eventually.Limit, n.HTTP); err != nil {
			c.t.Fatalf("node %s: %v", n.ID, err)
		}
	}
	eventually.True(c.t, "a leader and three voters", func() bool {
		status, err := through.Cluster(c.t.Context())
		leader = slices.IndexFunc(c.nodes[:], func(n launch.Node) bool { return n.ID == status.Leader })
		voters := slices.DeleteFunc(status.Members, func(m client.Member) bool { return m.Role == "non-voter" })
		return err == nil && leader >= 0 && len(voters) == len(c.nodes)
	})
	return leader
}
