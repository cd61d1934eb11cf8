package removal

import (
	"fmt"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// readers are the generations whose fields stay in the extracts: the current ones, and those that have left the catalog so
// recently that a restore or a rollback may bring them back. The log is not searched for the latter, so a new leader knows all
// readers only once the catalog has been observed, or has been unchanged, for that period.
type readers struct {
	byRules       map[string]*reader
	observed      *projection.Catalog
	knownFromTime int64 // log time since which byRules lacks no generation; valid if observed is not nil
	isComplete    bool  // knownFromTime precedes the period
}

// reader is a generation with the last catalog that had it.
type reader struct {
	*projection.Generation
	catalog  *projection.Catalog
	goneTime int64 // log time at which it was first missed; 0 while it is in the catalog
}

// observe updates r for the catalog at the log time now. It reports whether fields may have lost their last reader.
func (r *readers) observe(v *fsm.View, catalog *projection.Catalog, now int64, period time.Duration) (hasShrunk bool, err error) {
	if r.observed == nil {
		r.byRules = map[string]*reader{}
		if r.knownFromTime, err = lastCatalogChange(v); err != nil {
			return false, err
		}
	}
	if catalog != r.observed {
		r.observed = catalog
		for _, g := range catalog.Generations() {
			// The rebuild after an erasure reads what its predecessor has read, and replaces it here.
			rules := fmt.Sprint(g.Name, g.Defined, g.UnseenThrough, g.Schemas)
			r.byRules[rules] = &reader{Generation: g, catalog: catalog}
		}
	}

	hasPassed := func(since int64) bool { return period == 0 || time.Duration(now-since) >= period }
	for rules, known := range r.byRules {
		if known.catalog != catalog && known.goneTime == 0 {
			known.goneTime = max(now, 1)
		}
		if known.goneTime > 0 && hasPassed(known.goneTime) {
			delete(r.byRules, rules)
			hasShrunk = true
		}
	}
	if !r.isComplete && hasPassed(r.knownFromTime) {
		r.isComplete = true
	}
	return hasShrunk, nil
}

// lastCatalogChange returns the time of the last event about a projection or schema, or 0.
func lastCatalogChange(v *fsm.View) (logTime int64, _ error) {
	for _, stream := range []string{event.StreamProjections, event.StreamTypes} {
		head, err := v.Index().Head(stream)
		if err != nil {
			return 0, err
		}
		if head.Last == 0 {
			continue
		}
		e, err := v.Log().Read(head.Last)
		if err != nil {
			return 0, err
		}
		logTime = max(logTime, e.Time)
	}
	return logTime, nil
}
