package removed

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cairn/event"
)

// Expiry holds the retention rules that delete streams a fixed time after their last event, derived from the
// '$deletions' stream. It is immutable: With returns an updated copy. A nil value represents a log without rules.
type Expiry struct {
	rules            map[string]ExpiryRule // by category
	passed           map[string]uint64     // ExpiryRule.Passed by category; kept when a rule is removed
	clocks           []clockNote           // recent leader clock readings, oldest first (see steadytime.go); empty without rules
	stoppedByRestore bool                  // expiry is paused after a restore, until an operator resumes it
}

// ExpiryRule deletes each stream of a category a fixed time after its last event.
type ExpiryRule struct {
	Category string
	After    time.Duration // time from a stream's last event to its deletion
	Position uint64        // position of the event that set the rule
	Set      int64         // when the rule was set, in Unix nanoseconds
	ByNumber uint64        // caller that set the rule; see event.Event.ByNumber
	// Passed is the rule's progress: every stream of the category whose last event is at or before this position has
	// been deleted.
	Passed uint64
}

// Rule returns the rule of a category.
func (x *Expiry) Rule(category string) (rule ExpiryRule, ok bool) {
	if x == nil {
		return rule, false
	}
	rule, ok = x.rules[category]
	rule.Passed = x.passed[category]
	return rule, ok
}

// RuleAfter returns the rule that a category would have if it were set to another duration. The category need not have a rule.
func (x *Expiry) RuleAfter(category string, after time.Duration) ExpiryRule {
	rule, _ := x.Rule(category)
	rule.Category = category
	rule.After = after
	if x != nil {
		rule.Passed = x.passed[category]
	}
	return rule
}

// Rules returns all rules, ordered by category.
func (x *Expiry) Rules() []ExpiryRule {
	if x == nil {
		return nil
	}
	all := make([]ExpiryRule, 0, len(x.rules))
	for _, category := range slices.Sorted(maps.Keys(x.rules)) {
		rule, _ := x.Rule(category)
		all = append(all, rule)
	}
	return all
}

// StoppedByRestore reports whether expiry is paused after a restore or recovery. It stays paused until an operator
// resumes it.
func (x *Expiry) StoppedByRestore() bool { return x != nil && x.stoppedByRestore }

// With returns a copy of x with e applied; event.IsExpiry(e) must be true. It returns an *event.InvalidError if e is
// invalid.
func (x *Expiry) With(e *event.Event) (*Expiry, error) {
	body, err := event.DecodeExpiry(e)
	if err != nil {
		return nil, err
	}

	next := x.clone()
	switch b := body.(type) {
	case *event.ExpirySet:
		after, err := event.ParseExpiry(b.After)
		if err != nil {
			return nil, err
		}
		if err := CheckCategory(b.Category); err != nil {
			return nil, err
		}
		next.rules[b.Category] = ExpiryRule{Category: b.Category, After: after, Position: e.Position, Set: e.Time, ByNumber: e.ByNumber}
	case *event.ExpiryEnded:
		delete(next.rules, b.Category)
		if len(next.rules) == 0 {
			next.stoppedByRestore = false
			next.clocks = nil
		}
	case *event.ExpiryPassed:
		next.passed[b.Category] = max(next.passed[b.Category], b.Through)
	case *event.ExpiryClock:
		next.clocks, err = next.withClock(b)
	}
	return next, err
}

// CheckCategory returns an *event.InvalidError if a category cannot have an expiry rule.
func CheckCategory(category string) error {
	reason := ""
	switch {
	case category == "":
		reason = "is missing"
	case event.IsSystem(category):
		reason = "is a system category, whose streams can't be deleted"
	case event.Category(category) != category:
		reason = fmt.Sprintf("has a '-': the category of the stream %q is %q", category, event.Category(category))
	default:
		return nil
	}
	return &event.InvalidError{Field: "category", Reason: reason}
}

func (x *Expiry) clone() *Expiry {
	if x == nil {
		return &Expiry{rules: map[string]ExpiryRule{}, passed: map[string]uint64{}}
	}
	return &Expiry{maps.Clone(x.rules), maps.Clone(x.passed), x.clocks, x.stoppedByRestore}
}

// WithStopped returns the same rules, paused or resumed.
func (x *Expiry) WithStopped(stopped bool) *Expiry {
	if x == nil || len(x.rules) == 0 || x.stoppedByRestore == stopped {
		return x
	}
	next := x.clone()
	next.stoppedByRestore = stopped
	return next
}

// SameAs reports whether next, a result of With, changes nothing. It ignores who set a rule, and when.
func (x *Expiry) SameAs(next *Expiry) bool {
	current := x.clone()
	sameRules := maps.EqualFunc(current.rules, next.rules, func(a, b ExpiryRule) bool { return a.After == b.After })
	return sameRules && maps.Equal(current.passed, next.passed) && slices.Equal(current.clocks, next.clocks)
}
