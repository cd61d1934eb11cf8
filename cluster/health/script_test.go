package health

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

var rewrite = flag.Bool("rewrite", false, "replace the results in testdata with the actual ones")

// TestScripts runs the monitors of a cluster in lockstep, and compares every change of a diagnosis with the indented lines
// of a script in testdata. The other lines are comments and commands:
//
//	cluster abc      start a healthy, busy cluster that a leads, and run it for 10 ticks
//	run N            run N ticks
//	leader b         b leads in a new term; "-" means that no node does
//	sync ab 1s,1ms   the disk probes of a and b take these times in turn; "entry" does the same for entries,
//	                 "trip" for the pings between two nodes, and "queue" for a node's pings of itself
//	lag ab 3s        a and b apply entries this long after they were committed
//	set F...         begin faults, which "clear" ends: idle, dead:a, damaged:a, stuck:a (applies nothing), full:a, error:a (disk),
//	                 and on the link from a to b, down:ab, large:ab, new:ab and gossip:ab
//
// A result names the tick, the nodes whose diagnosis has changed, and that diagnosis.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkScript(t, file) })
		})
	}
}

func checkScript(t *testing.T, file string) {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(string(content), "\n")
	var got []string
	c := &lockstep{t: t}
	for _, line := range want {
		if !strings.HasPrefix(line, " ") {
			got = append(got, line)
			got = append(got, c.execute(strings.Fields(line))...)
		}
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(strings.Join(got, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for i := range min(len(got), len(want)) { // both end with an empty line, so a different length shows too
		if got[i] != want[i] {
			t.Fatalf("%s:%d: got %q, want %q; -rewrite shows all differences", file, i+1, got[i], want[i])
		}
	}
}

// lockstep replaces Monitor.Run, so that no result depends on scheduling or on random pauses.
type lockstep struct {
	t         *testing.T
	servers   []raft.Server
	monitors  map[string]*Monitor
	faults    map[string]bool
	latencies map[string][]time.Duration
	applied   map[string]uint64
	shown     map[string]string
	leader    string
	term      uint64
	committed []uint64 // by tick
	ticks     int
}

func (c *lockstep) execute(words []string) (results []string) {
	if len(words) == 0 {
		return nil
	}
	switch command, args := words[0], words[1:]; command {
	case "#":
	case "cluster":
		c.start(strings.Split(args[0], ""))
	case "run":
		n, err := strconv.Atoi(args[0])
		if err != nil {
			c.t.Fatal(err)
		}
		for range n {
			results = append(results, c.tick()...)
		}
	case "leader":
		c.leader = strings.Trim(args[0], "-")
		c.term++
	case "set", "clear":
		for _, fault := range args {
			c.faults[fault] = command == "set"
		}
	case "trip":
		c.latencies[command+args[0]] = c.durations(args[1])
	case "sync", "entry", "queue", "lag":
		for id := range strings.SplitSeq(args[0], "") {
			c.latencies[command+id] = c.durations(args[1])
		}
	default:
		c.t.Fatalf("unknown command %q", command)
	}
	return results
}

func (c *lockstep) durations(list string) (all []time.Duration) {
	for text := range strings.SplitSeq(list, ",") {
		d, err := time.ParseDuration(text)
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, d)
	}
	return all
}

func (c *lockstep) latency(name string, usual time.Duration) time.Duration {
	if all := c.latencies[name]; all != nil {
		return all[c.ticks%len(all)]
	}
	return usual
}

func (c *lockstep) start(ids []string) {
	*c = lockstep{
		t: c.t, leader: "a", term: 2, committed: []uint64{0}, monitors: map[string]*Monitor{}, faults: map[string]bool{},
		latencies: map[string][]time.Duration{}, applied: map[string]uint64{}, shown: map[string]string{},
	}
	for _, id := range ids {
		c.servers = append(c.servers, raft.Server{ID: raft.ServerID(id)})
		c.monitors[id] = NewMonitor(Config{
			Server: id, Interval: time.Second,
			Ping:  func(to string) bool { return !c.faults["gossip:"+id+to] },
			Reach: func(_ context.Context, to raft.Server) bool { return !c.faults["new:"+id+string(to.ID)] },
			Call: func(ctx context.Context, s raft.Server, body []byte) ([]byte, error) {
				to := string(s.ID)
				if c.faults["damaged:"+to] {
					return nil, &wire.PeerError{Code: wire.CodeRepairing, Message: "a file is damaged"}
				}
				tooLarge := c.faults["large:"+id+to] && len(body) > paddingBytes
				if c.faults["dead:"+to] || c.faults["down:"+id+to] || tooLarge {
					return nil, wire.ErrTimeout
				}
				return c.monitors[to].Serve(ctx, body)
			},
		})
	}
	for range 10 {
		c.tick()
	}
}

func (c *lockstep) each(do func(id string, m *Monitor)) {
	for _, s := range c.servers {
		if id := string(s.ID); !c.faults["dead:"+id] && !c.faults["damaged:"+id] {
			do(id, c.monitors[id])
		}
	}
}

func (c *lockstep) state(id string) State {
	s := State{Servers: c.servers, Leader: c.leader, Term: c.term, Applied: c.applied[id], Full: c.faults["full:"+id]}
	if c.faults["down:"+c.leader+id] {
		s.Leader = ""
	}
	return s
}

// tick measures, diagnoses, exchanges reports and diagnoses again. It returns the changes.
func (c *lockstep) tick() (results []string) {
	time.Sleep(time.Second)
	c.ticks++
	c.committed = append(c.committed, c.committed[c.ticks-1])
	if !c.faults["idle"] {
		c.committed[c.ticks] += 100
	}
	successors := map[string]string{}
	diagnose := func(id string, m *Monitor) {
		m.current.Store(m.diagnose(c.state(id), m.Diagnosis()))
		successors[id] += m.Diagnosis().Successor
	}
	c.each(c.measure)
	c.each(func(id string, m *Monitor) {
		m.recordProgress(c.state(id), m.Diagnosis())
		m.advance(m.Diagnosis())
	})
	c.each(diagnose)
	c.each(func(_ string, m *Monitor) {
		m.probePeers(c.t.Context(), c.servers)
		m.probes.Wait()
	})
	c.each(diagnose)
	changed := map[string]string{}
	c.each(func(id string, m *Monitor) {
		if text := describe(m.Diagnosis(), successors[id]); text != c.shown[id] {
			c.shown[id] = text
			changed[text] += id
		}
	})
	for text, ids := range changed {
		results = append(results, fmt.Sprintf("  %d %s: %s", c.ticks, ids, text))
	}
	slices.Sort(results)
	return results
}

func (c *lockstep) measure(id string, m *Monitor) {
	m.syncs.Record(c.latency("sync"+id, time.Millisecond))
	m.failed = streak(m.failed, c.faults["error:"+id])
	lag := min(c.ticks, int(c.latency("lag"+id, 0)/time.Second))
	if due := c.committed[c.ticks-lag]; c.applied[id] < due && !c.faults["stuck:"+id] {
		c.applied[id] = due
		m.Applies.Record(c.latency("entry"+id, time.Millisecond))
	}
	for range alertPings {
		m.mu.Lock()
		m.queueing.delays.add(c.latency("queue"+id, 0))
		for _, s := range m.pinged {
			if to := string(s.ID); to != id {
				trip := c.latency("trip"+min(id, to)+max(id, to), time.Millisecond)
				m.pingLocked(c.t.Context(), s, &m.peers[to].trips, time.Now().Add(-trip))
			}
		}
		m.mu.Unlock()
		m.probes.Wait()
	}
}

func describe(d *Diagnosis, successor string) string {
	text := fmt.Sprintf("survives=%d", d.Quorum(d.voters).Survives(d.voters))
	add := func(applies bool, part string) {
		if applies {
			text += " " + part
		}
	}
	add(len(d.Problems()) > 0, summary(d.Problems()))
	add(len(d.Unfit) > 0, "unfit="+strings.Join(d.Unfit, ""))
	add(successor != "", "successor="+successor)
	add(d.BehindFor() > 0, "unready")
	add(d.reports[d.self].SlowLeader, "was-slow-leader")
	add(d.Impairment != "", "("+d.Impairment+")")
	return text
}
