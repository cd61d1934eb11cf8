// Package refund describes the versions of a workflow that pays refunds, and predicts the history that each version
// produces. It performs no requests. Package app implements the workflow for each client:
//
//	do Reserved, compensated by Released                  (the compensation is optional)
//	do Authorised, compensated by Voided                  (optional)
//	wait for Approved, and fail on Rejected or a timeout  (above a threshold)
//	do Paid
//	do Notified                                           (optional)
//	wait for Settled, and fail on Bounced
package refund

import (
	"math/rand/v2"
	"slices"

	"cairn/jepsen-lite/releases/bank"
)

// These are the answers that end a wait.
const (
	Approved = "Approved"
	Rejected = "Rejected"
	TimedOut = "TimedOut"
	Settled  = "Settled"
	Bounced  = "Bounced"
)

// Version is one version of the workflow's code.
type Version struct {
	Threshold  int  `json:"threshold"` // larger amounts need an approval
	Releases   bool `json:"releases"`
	Authorises bool `json:"authorises"`
	Notifies   bool `json:"notifies"`
	Strict     bool `json:"strict"`

	// The remaining fields declare migrations.

	Marked          bool `json:"marked"`           // workflows that have passed the authorisation skip it
	FormerThreshold int  `json:"former_threshold"` // if not zero, it applies to workflows that have passed the comparison
	Removes         bool `json:"removes"`          // workflows continue without the authorisation and its compensation
}

// Difference is a way in which two versions differ.
type Difference string

// These are the differences.
const (
	Threshold    Difference = "threshold"
	Step         Difference = "step"         // only one version notifies
	Compensated  Difference = "compensated"  // only one version authorises
	Compensation Difference = "compensation" // only one version compensates the reservation
	Marker       Difference = "marker"       // the new version authorises behind a version marker
	Forgotten    Difference = "forgotten"    // both versions authorise, but only the new one does so behind a version marker
	Limit        Difference = "limit"        // the new threshold is behind a version marker
	Removal      Difference = "removal"      // the new version declares that it no longer authorises
)

// Differences lists all differences. The most dangerous ones are repeated, so that they are drawn more often.
var Differences = []Difference{Threshold, Threshold, Threshold, Step, Compensated, Compensated, Compensation, Marker, Forgotten, Limit, Removal}

// Pair is the old and the new version of a deployment.
type Pair struct{ Old, New Version }

// NewPair returns two random versions. Without strict replay they have a single difference, because such a workflow may
// combine a removed step of one version with the later steps of the other. hasOptions means that the cluster supports strict
// replay and declared removals.
func NewPair(random *rand.Rand, among []Difference, hasOptions bool) Pair {
	coin := func() bool { return random.IntN(2) == 0 }
	thresholds := []int{20, 50}
	if coin() {
		slices.Reverse(thresholds)
	}
	old := Version{Threshold: thresholds[0], Releases: coin(), Authorises: coin(), Notifies: coin(), Strict: coin() && hasOptions}
	p := Pair{old, old}
	count := 1
	if old.Strict {
		count += random.IntN(3)
	}
	for range count {
		switch difference := bank.Pick(random, among...); difference {
		case Threshold:
			p.New.Threshold = thresholds[1]
		case Step:
			p.New.Notifies = !p.Old.Notifies
		case Compensated:
			p.New.Authorises = !p.Old.Authorises
		case Compensation:
			p.New.Releases = !p.Old.Releases
		case Marker, Forgotten:
			p.Old.Authorises = difference == Forgotten
			p.New.Authorises = true
			p.New.Marked = true
			p.New.Removes = false
		case Limit:
			p.New.Threshold = thresholds[1]
			p.New.FormerThreshold = p.Old.Threshold
		case Removal:
			p.Old.Authorises = true
			p.New.Authorises = false
			p.New.Marked = false
			p.New.Removes = hasOptions
		}
	}
	return p
}

// Request is the input of one workflow. Each answer is given only if the workflow is seen to wait for it.
type Request struct {
	Amount               int
	Approval, Settlement string
}

// Request returns a random request, with an amount below, between or above the two thresholds.
func (p Pair) Request(random *rand.Rand) Request {
	approvals := []string{Approved, Approved, Rejected, Rejected}
	// Without strict replay, code may drop a wait for which no event has arrived.
	if p.Old.Strict || p.Old.Threshold == p.New.Threshold {
		approvals = append(approvals, TimedOut)
	}
	return Request{bank.Pick(random, 10, 30, 30, 30, 70), bank.Pick(random, approvals...), bank.Pick(random, Settled, Bounced)}
}

// History lists the side effects of a workflow and the answers that it was given, in order.
type History []string

// history returns the complete history of a workflow that only this version runs.
func (v Version) history(r Request) History {
	history := History{"Reserved"}
	var compensations History
	if v.Authorises {
		history = append(history, "Authorised")
		compensations = append(compensations, "Voided")
	}
	if v.Releases {
		compensations = append(compensations, "Released")
	}
	if r.Amount > v.Threshold {
		history = append(history, r.Approval)
		if r.Approval != Approved {
			return append(history, compensations...)
		}
	}
	history = append(history, "Paid")
	if v.Notifies {
		history = append(history, "Notified")
	}
	history = append(history, r.Settlement)
	if r.Settlement == Bounced {
		return append(history, compensations...)
	}
	return history
}

// histories also returns the histories of the version's declared migrations.
func (v Version) histories(r Request) []History {
	histories := []History{v.history(r)}
	if v.Marked {
		migrated := v
		migrated.Marked = false
		migrated.Authorises = false
		histories = append(histories, migrated.histories(r)...)
	}
	if v.FormerThreshold != 0 {
		migrated := v
		migrated.FormerThreshold = 0
		migrated.Threshold = v.FormerThreshold
		histories = append(histories, migrated.histories(r)...)
	}
	if v.Removes {
		for _, h := range histories {
			histories = append(histories, slices.Concat(h[:1], History{"Authorised"}, h[1:]))
		}
	}
	return histories
}

// Histories returns the complete histories of both versions and of the declared migrations.
func (p Pair) Histories(r Request) []History {
	return slices.CompactFunc(slices.Concat(p.Old.histories(r), p.New.histories(r)), slices.Equal)
}

// MustContinue reports whether one of the two versions matches an unfinished history, so that holding the workflow is needless.
func (p Pair) MustContinue(v Version, r Request, h History) bool {
	hasFailed := slices.Contains(h, Rejected) || slices.Contains(h, TimedOut) || slices.Contains(h, Bounced)
	lacksCompensation := !v.Releases && p.Old.Releases != p.New.Releases
	if lacksCompensation && (hasFailed || v.Strict) { // strict replay does not wait for a failure to refuse it
		return false
	}
	// A history does not show markers. That of the authorisation is evident once its step has run, unless both versions have the step.
	mayHaveMarker := p.New.FormerThreshold != 0 || p.New.Marked && (len(h) == 1 || p.Old.Authorises)
	if mayHaveMarker && v.Strict && v != p.New {
		return false
	}
	return slices.ContainsFunc(v.histories(r), func(complete History) bool {
		return len(h) <= len(complete) && slices.Equal(h, complete[:len(h)])
	})
}

// Allows reports whether a workflow may end with a history. Apart from the payment, the order is free, because an added
// step also runs in workflows that have passed its place.
func (p Pair) Allows(r Request, h History) bool {
	sorted := slices.Sorted(slices.Values(h))
	matches := func(other History) bool { return slices.Equal(sorted, slices.Sorted(slices.Values(other))) }
	return !h.PaysUnapproved() && slices.ContainsFunc(p.Histories(r), matches)
}

// PaysUnapproved reports whether the payment follows a rejection or a timeout. Parking the workflow afterwards is too late.
func (h History) PaysUnapproved() bool {
	denial := max(slices.Index(h, Rejected), slices.Index(h, TimedOut))
	return denial >= 0 && slices.Contains(h[denial:], "Paid")
}
