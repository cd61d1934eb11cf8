package health

import (
	"cmp"
	"time"
)

// state is what a node has concluded about the speed of a server.
//
//	healthy ── lags ──▶ suspect ── still lags after a tick ──▶ slow ◀── slow disk, from any state
//	   ▲                   │                                    │ the disk has recovered, and no lag for faultTicks
//	   ├─── no lag ────────┘                                    ▼
//	   └─── a quick entry ── probation ◀── yes ── was it a slow leader, and are its latest entries slow? If not: healthy
type state int

const (
	healthy state = iota
	// suspect has no consequence. It gives the other nodes a tick in which to report the same symptom.
	suspect
	// A slow server should neither serve requests nor lead.
	slow
	// A server on probation serves requests, but should not lead. Without entries, a lasting fault looks the same as a healed one.
	probation
)

// symptom is the result of comparing one latency of a server with its peers'. A description is "" if the server does not stand out.
type symptom struct {
	always   string // by the low estimate, so in every recent tick
	often    string // by the high estimate
	admitted bool   // the server reports that it has this fault
}

// current returns the description that counts. A fault begins by the low estimate and ends by the high one, because one quick
// operation, or a pause as after an election, does not show recovery. The server's own report selects the estimate, so that
// all nodes use the same one, whenever they started to observe it.
func (s symptom) current() string {
	if s.admitted {
		return cmp.Or(s.always, s.often)
	}
	return s.always
}

// observation is what the measurements show about a server at one moment.
type observation struct {
	disk, lag   symptom
	slowEntries bool // its latest entries were slow, however long ago that was
	slowLeader  bool // it reports that it was a slow leader
	led         bool // it is the observing node, and led at the previous observation
	gaveWay     bool // it is the observing node, and has just given up leadership because it was slow
}

// moment is the time of an observation. There may be many in one tick.
type moment struct {
	tick     int
	time     time.Time
	interval time.Duration // duration of a tick
}

// condition is a server's state, with everything that must be remembered to compute the next one. The zero value is healthy.
type condition struct {
	state     state
	disk, lag string // why the server is slow; at least one is set in that state, and none in any other

	tick        int       // of the last observation
	slowEntries bool      // as last observed
	lagSince    time.Time // when the current symptom of a lag appeared; zero if there is none
	lagUntil    int       // the tick at which lag expires
	slowLeader  int       // remaining ticks in which the observing node reports that it was a slow leader
}

// next returns a server's condition after an observation. It is a pure function, and holds all hysteresis about speed.
func next(c condition, o observation, now moment) condition {
	// The memory of a slow leader starts to fade only when its entries are quick. Later slow entries do not prolong it.
	fades := !c.slowEntries || c.slowLeader <= holdTicks-faultTicks
	if o.gaveWay || c.state == slow && o.led {
		c.slowLeader = holdTicks
	} else if fades {
		c.slowLeader = max(0, c.slowLeader-(now.tick-c.tick))
	}
	c.tick = now.tick
	c.slowEntries = o.slowEntries
	c.disk = o.disk.current()

	// A lag outlasts its symptom, so that a fluctuating fault does not make the node's readiness flap.
	if now.tick >= c.lagUntil {
		c.lag = ""
	}
	lag := o.lag.current()
	switch {
	case lag == "":
		c.lagSince = time.Time{}
	case c.lagSince.IsZero():
		c.lagSince = now.time
	case now.time.Sub(c.lagSince) >= now.interval:
		c.lag = lag
		c.lagUntil = now.tick + faultTicks
	}

	switch {
	case c.disk != "" || c.lag != "":
		c.state = slow
	case o.slowEntries && (o.slowLeader || c.slowLeader > 0):
		c.state = probation
	case !c.lagSince.IsZero():
		c.state = suspect
	default:
		c.state = healthy
	}
	return c
}
