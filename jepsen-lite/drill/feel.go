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
	// standstill is the shortest wait for an acknowledgement that is reported by itself.
	standstill = 500 * time.Millisecond
	// summaryPause is the time between two sentences about the usual delay.
	summaryPause = 10 * time.Second
)

// feel follows the appends of an ordinary client and the leaders, and says what happens.
type feel struct {
	now func() time.Duration
	say func(time.Duration, string)

	mu          sync.Mutex    // guards the rest, and is held in say
	delays      []Span        // of the acknowledged appends, each from the first attempt since the last acknowledgement
	waits       time.Duration // since when the client has tried in vain; 0 = its last append was acknowledged
	last        time.Duration // of the last acknowledgement
	stands      bool          // it was said that appends stand still
	standstills []Span
	leaders     []Leader
}

// appended takes an append that has ended.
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
		f.say(op.End, "appends go on, after "+Duration(delay.Seconds()))
	}
	f.waits, f.last, f.stands = 0, op.End, false
}

func (f *feel) sawLeader(node string, term uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if node == "" || len(f.leaders) > 0 && term <= f.leaders[len(f.leaders)-1].Term {
		return
	}
	at := f.now()
	f.leaders = append(f.leaders, Leader{at.Seconds(), node, term})
	f.say(at, node+" leads")
}

// watch says when appends begin to stand still, and from time to time how long they take. It ends with ctx.
func (f *feel) watch(ctx context.Context) {
	next, told := summaryPause, 0
	for sleep.For(ctx, steadyPause) == nil {
		f.mu.Lock()
		at := f.now()
		if !f.stands && at-f.last > 2*standstill {
			f.stands = true
			f.say(at, "appends stand still")
		}
		if at >= next {
			if recent := f.delays[told:]; len(recent) > 0 {
				usual, longest := spread(recent)
				f.say(at, fmt.Sprintf("appends take %s, the slowest %s", Duration(usual), Duration(longest)))
			} else {
				f.say(at, "appends have stood still for "+Duration((at-f.last).Seconds()))
			}
			next, told = at+summaryPause, len(f.delays)
		}
		f.mu.Unlock()
	}
}

// describe puts what was felt into the result of a drill that has run for a time.
func (f *feel) describe(r *Result, length time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Seconds, r.delays = length.Seconds(), f.delays
	r.Standstills, r.Leaders = append([]Span{}, f.standstills...), append([]Leader{}, f.leaders...)
	if f.waits > 0 && length-f.waits >= standstill {
		open := Span{f.waits.Seconds(), (length - f.waits).Seconds()}
		r.delays, r.Standstills = append(r.delays, open), append(r.Standstills, open)
		r.Notes = append(r.Notes, "Appends still stood still at the end.")
	}
	r.UsualDelay, r.LongestDelay = spread(r.delays)
	if r.Verdict == Held && len(r.Leaders) < 2 && len(r.Standstills) == 0 && r.Failed == 0 {
		r.Notes = append(r.Notes, "Clients noticed no fault. If you have caused none, this says little.")
	}
}

// spread returns the median and the longest of some delays.
func spread(delays []Span) (usual, longest float64) {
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

// Duration writes seconds with about two digits.
func Duration(seconds float64) string {
	switch {
	case seconds < 0.00995:
		return fmt.Sprintf("%.1f ms", seconds*1000)
	case seconds < 0.9995:
		return fmt.Sprintf("%.0f ms", seconds*1000)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

// Clock writes seconds since the start as minutes and seconds.
func Clock(seconds float64) string { return fmt.Sprintf("%d:%02d", int(seconds)/60, int(seconds)%60) }

// Felt says in a sentence what an ordinary client has felt.
func (r *Result) Felt() string {
	text := fmt.Sprintf("An append usually took %s. ", Duration(r.UsualDelay))
	total := 0.0
	for _, s := range r.Standstills {
		total += s.Seconds
	}
	switch n := len(r.Standstills); n {
	case 0:
		text += fmt.Sprintf("The slowest took %s.", Duration(r.LongestDelay))
	case 1:
		text += fmt.Sprintf("Appends stood still once, for %s.", Duration(total))
	default:
		text += fmt.Sprintf("Appends stood still %d times: for %s at most, and %s in all.", n, Duration(r.LongestDelay), Duration(total))
	}
	switch n := len(r.Leaders) - 1; {
	case n == 1:
		text += " A new leader was elected once."
	case n > 1:
		text += fmt.Sprintf(" A new leader was elected %d times.", n)
	}
	return text
}
