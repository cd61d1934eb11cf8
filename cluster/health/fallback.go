package health

import "slices"

// If the fit voters elect no leader within electionTicks, they have a fault that the probes miss. Any voter may then
// lead for fallbackTicks, doubled with each repetition.
const (
	electionTicks = 8
	fallbackTicks = 60
)

// fallback tracks whether elections make progress while some voters are unfit.
type fallback struct {
	leaderless  int // consecutive ticks with unfit voters and no leader
	remaining   int // ticks in which any voter may still lead
	repetitions int // fallbacks since the last tick with a fit leader
}

// next returns the fallback after a tick.
func (f fallback) next(d *Diagnosis) fallback {
	leader := d.Leader()
	f.leaderless = streak(f.leaderless, leader == "" && len(d.Unfit) > 0)
	f.remaining = max(0, f.remaining-1)
	if f.leaderless >= electionTicks {
		f.remaining = fallbackTicks << f.repetitions
		f.repetitions++
	} else if leader != "" && !slices.Contains(d.unfit(), leader) {
		f.repetitions = 0
	}
	return f
}
