package drill

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

const (
	// standstill is the append latency from which a stall is reported.
	standstill = 500 * time.Millisecond
	// summaryPause is the interval between latency summaries.
	summaryPause = 10 * time.Second
)

// feel tracks and reports the append latency of a regular client, and leader changes.
type feel struct {
	now func() time.Duration
	say func(time.Duration, string)

	mu          sync.Mutex    // guards the fields below; held while calling say
	delays      []Span        // latency of each acknowledged append, from the first attempt after the previous one
	waits       time.Duration // start of the first unacknowledged attempt; 0 if the last append succeeded
	last        time.Duration // time of the last acknowledgement
	stands      bool          // the current stall has been reported
	standstills []Span
	leaders     []Leader
}

// appended records a completed append attempt.
func (f *feel) appended(op history.Op) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waits == 0 {
		f.waits = op.Start
	}
	if op.Outcome != history.OK {
		return
	}
	delay := op.End - f.waits
	f.delays = append(f.delays, Span{f.waits.Seconds(), delay.Seconds()})
	if delay >= standstill {
		f.standstills = append(f.standstills, f.delays[len(f.delays)-1])
	}
	if delay >= standstill || f.stands {
		f.say(op.End, "appends resumed after "+Duration(delay.Seconds()))
	}
	f.waits = 0
	f.last = op.End
	f.stands = false
}

func (f *feel) sawLeader(node string, term uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if node == "" || len(f.leaders) > 0 && term <= f.leaders[len(f.leaders)-1].Term {
		return
	}
	at := f.now()
	f.leaders = append(f.leaders, Leader{at.Seconds(), node, term})
	f.say(at, node+" is the leader")
}

// watch reports the start of each stall and periodic latency summaries until ctx is done.
func (f *feel) watch(ctx context.Context) {
	next := summaryPause
	summarized := 0
	for sleep.For(ctx, steadyPause) == nil {
		f.mu.Lock()
		at := f.now()
		if !f.stands && at-f.last > 2*standstill {
			f.stands = true
			f.say(at, "appends are stalled")
		}
		if at >= next {
			recent := f.delays[summarized:]
			if len(recent) > 0 {
				usual, longest := spread(recent)
				f.say(at, fmt.Sprintf("append latency: median %s, maximum %s", Duration(usual), Duration(longest)))
			} else {
				f.say(at, "appends have been stalled for "+Duration((at-f.last).Seconds()))
			}
			next = at + summaryPause
			summarized = len(f.delays)
		}
		f.mu.Unlock()
	}
}

// describe adds the latencies, stalls and leaders to the result of a drill that ran for length.
func (f *feel) describe(r *Result, length time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Seconds = length.Seconds()
	r.delays = f.delays
	r.Standstills = append([]Span{}, f.standstills...)
	r.Leaders = append([]Leader{}, f.leaders...)
	if f.waits > 0 && length-f.waits >= standstill {
		open := Span{f.waits.Seconds(), (length - f.waits).Seconds()}
		r.delays = append(r.delays, open)
		r.Standstills = append(r.Standstills, open)
		r.Notes = append(r.Notes, "Appends were still stalled at the end.")
	}
	r.UsualDelay, r.LongestDelay = spread(r.delays)
	if r.Verdict == Held && len(r.Leaders) < 2 && len(r.Standstills) == 0 && r.Failed == 0 {
		r.Notes = append(r.Notes, "Clients observed no fault. If you injected none, this run does not demonstrate fault tolerance.")
	}
}

// spread returns the median and maximum of the latencies.
func spread(delays []Span) (median, longest float64) {
	var all []float64
	for _, d := range delays {
		all = append(all, d.Seconds)
	}
	if len(all) == 0 {
		return 0, 0
	}
	slices.Sort(all)
	return all[len(all)/2], all[len(all)-1]
}

// Duration formats seconds with about two significant digits.
func Duration(seconds float64) string {
	switch {
	case seconds < 0.00995:
		return fmt.Sprintf("%.1f ms", seconds*1000)
	case seconds < 0.9995:
		return fmt.Sprintf("%.0f ms", seconds*1000)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

// Clock formats seconds since the start as m:ss.
func Clock(seconds float64) string { return fmt.Sprintf("%d:%02d", int(seconds)/60, int(seconds)%60) }

// Felt summarizes the latency, stalls and leader changes that a regular client observed.
func (r *Result) Felt() string {
	text := fmt.Sprintf("Median append latency was %s. ", Duration(r.UsualDelay))
	total := 0.0
	for _, s := range r.Standstills {
		total += s.Seconds
	}
	switch n := len(r.Standstills); n {
	case 0:
		text += fmt.Sprintf("The maximum was %s.", Duration(r.LongestDelay))
	case 1:
		text += fmt.Sprintf("Appends stalled once, for %s.", Duration(total))
	default:
		text += fmt.Sprintf("Appends stalled %d times, for at most %s and for %s in total.", n, Duration(r.LongestDelay), Duration(total))
	}
	switch n := len(r.Leaders) - 1; {
	case n == 1:
		text += " A new leader was elected once."
	case n > 1:
		text += fmt.Sprintf(" A new leader was elected %d times.", n)
	}
	return text
}
