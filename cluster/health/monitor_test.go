package health

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// A scenario changes the configuration of a monitor. active reports whether its fault is in effect.
type scenario func(c *Config, active func() bool)

// slowSyncs gives the disks of some servers a repeating sequence of latencies.
func slowSyncs(latencies map[string][]time.Duration) scenario {
	return func(c *Config, active func() bool) {
		count := 0
		c.Sync = func() bool {
			if own := latencies[c.Server]; own != nil && active() {
				time.Sleep(own[count%len(own)] * time.Millisecond)
				count++
			}
			return true
		}
	}
}

// callsOfA runs intercept before each call from or to server "a".
func callsOfA(intercept func(size int) error) scenario {
	return func(c *Config, active func() bool) {
		call := c.Call
		c.Call = func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) {
			if active() && (c.Server == "a" || to.ID == "a") {
				if err := intercept(len(body)); err != nil {
					return nil, err
				}
			}
			return call(ctx, to, body)
		}
	}
}

func changeState(c *Config, change func(*State)) {
	state := c.State
	c.State = func() State {
		s := state()
		change(&s)
		return s
	}
}

// lagOfB replaces the applied index of server "b". That of the others rises by 10 per second.
func lagOfB(replace func(applied uint64, active bool) uint64) scenario {
	return func(c *Config, active func() bool) {
		if c.Server == "b" {
			changeState(c, func(s *State) { s.Applied = replace(s.Applied, active()) })
		}
	}
}

// crawl applies entries at a tenth of the rate during the fault.
func crawl(applied uint64, active bool) uint64 {
	if active {
		return 90 + applied/10
	}
	return applied
}

// watch runs three monitors, with a fault from second 10 to 30, and passes their diagnoses to check twice a second.
func watch(t *testing.T, s scenario, check func(second float64, d *Diagnosis)) {
	watchFor(t, 45, s, check)
}

// watchFor is like watch, but runs for the given number of seconds. The fault ends 15 seconds earlier.
func watchFor(t *testing.T, seconds float64, s scenario, check func(second float64, d *Diagnosis)) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		second := func() float64 { return time.Since(begun).Seconds() }
		servers := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}
		monitors := map[raft.ServerID]*Monitor{}
		for _, server := range servers {
			c := Config{
				Server: string(server.ID), Interval: time.Second,
				Sync: func() bool { return true }, Ping: func(string) bool { return true }, Diagnosed: func(_, _ *Diagnosis) {},
				CPU:   func() time.Duration { return 0 },
				Reach: func(context.Context, raft.Server) bool { return true },
				State: func() State { return State{Servers: servers, Leader: "a", Term: 2, Applied: uint64(10 * second())} },
				Call: func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) {
					if err := ctx.Err(); err != nil {
						return nil, err
					}
					return monitors[to.ID].Serve(ctx, body)
				},
			}
			s(&c, func() bool { return second() > 10 && second() < seconds-15 })
			monitors[server.ID] = NewMonitor(c)
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for _, server := range servers {
			running.Go(func() { monitors[server.ID].Run(t.Context()) })
			time.Sleep(310 * time.Millisecond)
		}
		for ; second() < seconds; time.Sleep(time.Second / 2) {
			for _, m := range monitors {
				check(second(), m.Diagnosis())
			}
		}
	})
}

func TestMonitor(t *testing.T) {
	type disks = map[string][]time.Duration
	for name, c := range map[string]struct {
		want string
		scenario
	}{
		"slow disk":                     {"slow-disk:a", slowSyncs(disks{"a": {1500}})},
		"mostly slow disk":              {"slow-disk:a", slowSyncs(disks{"a": {600, 600, 600, 600, 600, 1}})},
		"hung disk":                     {"slow-disk:a", slowSyncs(disks{"a": {20_000}})},
		"occasional stalls":             {"", slowSyncs(disks{"a": {2500, 1, 1, 1}})},
		"equally slow disks":            {"", slowSyncs(disks{"a": {1500}, "b": {1000}, "c": {2000}})},
		"all disks hang":                {"", slowSyncs(disks{"a": {12_000}, "b": {12_000}, "c": {12_000}})},
		"overloaded node":               {"", busyA(callsOfA(delay(2500)))},
		"slightly overloaded node":      {"", busyA(callsOfA(delay(60)))},
		"busy node with a slow network": {"slow-node:a", busyA(slowLinks("ab ac", 60))},
		"throttled node":                {"slow-node:a", callsOfA(delay(60))},
		"equally slow links":            {"", slowLinks("ab ac bc", 300)},
		"one slow link":                 {"", slowLinks("ab", 100)},
		"distant node":                  {"", func(c *Config, _ func() bool) { slowLinks("ab ac", 80)(c, func() bool { return true }) }},
		"occasional pauses": {"", callsOfA(func(int) error {
			time.Sleep(2*time.Second - time.Duration(time.Now().UnixNano())%(7*time.Second))
			return nil
		})},
		"older release": {"", callsOfA(func(int) error { return &wire.PeerError{Code: wire.CodeNoHandler} })},
		"large packets": {"large-packets:a", callsOfA(func(size int) error {
			if size > 1200 {
				return context.DeadlineExceeded
			}
			return nil
		})},
		"failing probe beside slow disks": {"disk-error:c", func(c *Config, active func() bool) {
			slowSyncs(disks{"a": {500}, "b": {500}})(c, active)
			if c.Server == "c" {
				c.Sync = func() bool { return !active() }
			}
		}},
		"new connections": {"new-connections:a", func(c *Config, active func() bool) {
			c.Reach = func(_ context.Context, to raft.Server) bool { return to.ID != "a" || !active() }
		}},
		"some new connections": {"", func(c *Config, _ func() bool) {
			c.Reach = func(context.Context, raft.Server) bool { return time.Now().Second()%3 == 0 }
		}},
		"gossip": {"gossip:a", func(c *Config, active func() bool) {
			c.Ping = func(to string) bool { return to != "a" || !active() }
		}},
		"stalled leader": {"stalled:a", func(c *Config, active func() bool) {
			changeState(c, func(s *State) {
				if c.Server == "a" && active() {
					s.Applied = 100
				}
			})
		}},
		"steady lag":  {"", lagOfB(func(applied uint64, _ bool) uint64 { return applied - min(applied, 35) })},
		"growing lag": {"behind:b", lagOfB(crawl)},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, c.scenario, func(second float64, d *Diagnosis) {
				got := summary(d.Problems())
				if healthy := c.want == "" || second < 10 || second > 36 && c.want != "slow-node:a" || second > 42; healthy && got != "" {
					t.Errorf("second %.1f: %s reports %q, want nothing", second, d.self, got)
				} else if second > 17 && second < 30 && got != c.want {
					t.Errorf("second %.1f: %s reports %q, want %q", second, d.self, got, c.want)
				}
			})
		})
	}
}

func TestMonitor_UnfitVoterMayLeadIfNoOtherIsElected(t *testing.T) {
	watch(t, func(c *Config, active func() bool) {
		slowSyncs(map[string][]time.Duration{"a": {1500}})(c, active)
		changeState(c, func(s *State) { s.Leader = "" })
	}, func(second float64, d *Diagnosis) {
		if unfit := len(d.Unfit) > 0; second > 16 && second < 22 && !unfit || second > 25 && unfit {
			t.Errorf("second %.1f: %s considers %v unfit", second, d.self, d.Unfit)
		}
	})
}

// If its peers refuse connections, no other node can serve either, so requests should wait for a leader.
func TestMonitor_IsolatedNodeIsImpairedOnlyIfPeersMayRun(t *testing.T) {
	for failsAfter, want := range map[time.Duration]bool{0: false, 2 * time.Second: true} {
		watch(t, func(c *Config, active func() bool) {
			callsOfA(func(int) error { time.Sleep(failsAfter); return wire.ErrTimeout })(c, active)
			changeState(c, func(s *State) { s.Leader = "" })
		}, func(second float64, d *Diagnosis) {
			if second > 15 && second < 30 && (d.Impairment != "") != (want && d.self == "a") {
				t.Errorf("calls fail after %s, second %.1f: impairment of %s is %q", failsAfter, second, d.self, d.Impairment)
			}
		})
	}
}

// After a partition, probes succeed on new connections while replication still waits for a TCP retransmission.
func TestMonitor_ReconnectedNodeIsBehindUntilItApplies(t *testing.T) {
	for _, idle := range []bool{false, true} {
		watch(t, func(c *Config, active func() bool) {
			callsOfA(func(int) error { return wire.ErrTimeout })(c, active)
			begun := time.Now()
			changeState(c, func(s *State) {
				if s.Leader = "b"; c.Server == "a" && active() {
					s.Leader = ""
				}
				if idle || c.Server == "a" && time.Since(begun) < 33*time.Second {
					s.Applied = min(s.Applied, 100)
				}
			})
		}, func(second float64, d *Diagnosis) {
			if want := !idle && d.self == "a" && second > 30 && second < 33; d.Behind(d.self) != want {
				t.Errorf("idle %t, second %.1f: %s is behind: %t, want %t", idle, second, d.self, !want, want)
			}
		})
	}
}

// During an upgrade, a node finds out that it or a peer is behind although its peers report no thresholds and no conclusion.
func TestMonitor_BehindAmongOlderReleases(t *testing.T) {
	for _, upgraded := range []string{"a", "b"} {
		watch(t, func(c *Config, active func() bool) {
			lagOfB(crawl)(c, active)
			call := c.Call
			c.Call = func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) {
				unknownMembers := strings.NewReplacer(`"behind`, `"unknown`, `"caught_up`, `"unknown_too`)
				response, err := call(ctx, to, []byte(unknownMembers.Replace(string(body))))
				return []byte(unknownMembers.Replace(string(response))), err
			}
		}, func(second float64, d *Diagnosis) {
			want := second > 17 && second < 30
			settled := want || second < 14 || second > 33
			if d.self == upgraded && settled && d.Behind("b") != want {
				t.Errorf("second %.1f: %s finds b behind: %t, want %t", second, d.self, !want, want)
			}
		})
	}
}

// If every disk is slow, a follower waits for several syncs between entries. Only a longer pause is a stall.
func TestMonitor_StallAllowsForEquallySlowDisks(t *testing.T) {
	type disks = map[string][]time.Duration
	hang := append([]time.Duration{6000}, make([]time.Duration, 30)...)
	for name, c := range map[string]struct {
		disks disks
		pause uint64 // in seconds
		want  bool
	}{
		"all slow":             {disks{"a": {1500}, "b": {1500}, "c": {1500}}, 7, false},
		"all slow, long pause": {disks{"a": {1500}, "b": {1500}, "c": {1500}}, 13, true},
		"after a shared hang":  {disks{"a": hang, "b": hang, "c": hang}, 13, true},
		"one fast":             {disks{"b": {1500}, "c": {1500}}, 7, true},
	} {
		stalled := false
		watch(t, func(config *Config, active func() bool) {
			slowSyncs(c.disks)(config, active)
			changeState(config, func(s *State) {
				if config.Server == "c" && s.Applied > 150 && s.Applied < 150+10*c.pause {
					s.Applied = 150
				}
			})
		}, func(_ float64, d *Diagnosis) { stalled = stalled || d.reports[d.self].Stalled })
		if stalled != c.want {
			t.Errorf("%s: stalled is %t, want %t", name, stalled, c.want)
		}
	}
}

func TestMonitor_LastServerRecovers(t *testing.T) {
	for want, fault := range map[string]scenario{
		"slow-node:a": callsOfA(delay(60)),
		"disk-error:a": func(c *Config, active func() bool) {
			c.Sync = func() bool { return c.Server != "a" || !active() }
		},
	} {
		watch(t, func(c *Config, active func() bool) {
			fault(c, active)
			begun := time.Now()
			changeState(c, func(s *State) {
				if time.Since(begun) > 25*time.Second {
					s.Servers = s.Servers[:1]
				}
			})
		}, func(second float64, d *Diagnosis) {
			got := summary(d.Problems())
			if d.self == "a" && (second > 20 && second < 25 && got != want || second > 36 && got != "") {
				t.Errorf("second %.1f: the problems are %q, want %q only until the fault ends", second, got, want)
			}
		})
	}
}

// A node compares itself with a server that is not its peer only while it joins that server's cluster.
func TestMonitor_ReportsOfStrangers(t *testing.T) {
	for name, c := range map[string]struct {
		servers []raft.Server
		probed  string // the server that the stranger's configuration lists
		want    bool
	}{
		"joining":                     {nil, "a", true},
		"joining, with an early list": {[]raft.Server{{ID: "c"}}, "a", true},
		"reused address":              {nil, "a~former", false},
		"recovered":                   {[]raft.Server{{ID: "a"}}, "a", false},
	} {
		m := NewMonitor(Config{Server: "a", Interval: time.Second})
		state := State{Servers: c.servers}
		tick := func() bool {
			m.recordProgress(state, m.Diagnosis())
			m.current.Store(m.diagnose(state, m.Diagnosis()))
			return m.Diagnosis().Behind("a")
		}
		tick()
		probe := `{"server":"b","applied":9,"behind_index":7,"caught_up_index":8,"links":{"` + c.probed + `":"up"}}`
		if _, err := m.Serve(t.Context(), []byte(probe)); err != nil {
			t.Fatal(err)
		}
		if got := tick(); got != c.want {
			t.Errorf("%s: behind = %t, want %t", name, got, c.want)
		}
		for range 3 * faultTicks {
			tick()
		}
		if tick() {
			t.Errorf("%s: the node is still behind long after the last probe", name)
		}
	}
}
