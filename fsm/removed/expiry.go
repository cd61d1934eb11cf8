package removed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/event"
)

// Expiry holds the retention rules that delete streams a fixed time after their last event, derived from the
// '$deletions' stream. It is immutable once it is shared: With returns an updated copy. A nil value represents a log
// without rules.
type Expiry struct {
	rules            map[string]ExpiryRule          // by ExpiryRule.Category
	lastChange       uint64                         // position of the latest event that set or removed a rule
	periods          map[time.Duration]periodPassed // the checkpoint of each retention period
	passed           map[string]uint64              // checkpoints by category, from before event.ClusterVersionSharedExpiry
	inherited        map[string]uint64              // by category, the position at which a shared rule took over from its own
	clocks           []clockNote                    // recent leader clock readings, oldest first (see steadytime.go); empty without rules
	stoppedByRestore bool                           // expiry is paused after a restore, until an operator resumes it
}

// periodPassed is the event.ExpiryPassed of a retention period.
type periodPassed struct {
	through, rulesThrough uint64
	waiting               []uint64
}

// ExpiryRule deletes each stream of a category a fixed time after its last event.
type ExpiryRule struct {
	// Category is a category or a shared rule's pattern; see SharedRule.
	Category string
	After    time.Duration // time from a stream's last event to its deletion
	// Position is that of the event that set the rule.
	Position uint64
	Set      int64  // when the rule was set, in Unix nanoseconds
	ByNumber uint64 // caller that set the rule; see event.Event.ByNumber
	// Passed is the rule's progress: every stream that it governs, and whose last event is at or before this position, has
	// been deleted. The exceptions are the streams in Expiry.Waiting, and the categories in Expiry.Inherited.
	Passed uint64
}

// A shared rule, such as "*.session-*", covers one category of every tenant. Its name contains a '-', which no category
// does, so it cannot be confused with the rule of the category that is literally called "*.session".
const sharedPrefix, sharedSuffix = "*.", "-*"

// SharedRule returns the name of the shared rule that would cover a category, such as "*.session-*" for "acme.session".
// The tenant is the text before the first dot. It returns "" if the category has no tenant.
func SharedRule(category string) string {
	tenant, rest, _ := strings.Cut(category, ".")
	if tenant == "" || rest == "" || event.IsSystem(category) {
		return ""
	}
	return sharedPrefix + rest + sharedSuffix
}

// SharedCategory returns the part of a shared rule's categories that follows the tenant and its dot. ok is false if name
// is not that of a shared rule.
func SharedCategory(name string) (rest string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(name, sharedPrefix)
	rest, hasSuffix := strings.CutSuffix(rest, sharedSuffix)
	return rest, hasPrefix && hasSuffix && rest != "" && !strings.ContainsAny(rest, "*-")
}

// Rule returns the rule that was set for a category or pattern.
func (x *Expiry) Rule(category string) (rule ExpiryRule, ok bool) {
	if x == nil {
		return rule, false
	}
	rule, ok = x.rules[category]
	rule.Passed = x.passed[category]
	period := x.periods[rule.After]
	if ok && rule.Position <= period.rulesThrough {
		rule.Passed = max(rule.Passed, period.through)
	}
	return rule, ok
}

// Governing returns the rule under which the streams of a category expire: its own, or else a shared one.
func (x *Expiry) Governing(category string) (rule ExpiryRule, ok bool) {
	rule, ok = x.Rule(category)
	if ok {
		return rule, true
	}
	return x.Rule(SharedRule(category))
}

// RuleAfter returns the rule that a category would have if it were set to another duration. The category need not have a rule.
func (x *Expiry) RuleAfter(category string, after time.Duration) ExpiryRule {
	rule, _ := x.Rule(category)
	if rule.After != after { // the checkpoint of the rule's period would no longer apply
		rule.Passed = x.categoryPassed(category)
	}
	rule.Category = category
	rule.After = after
	return rule
}

// categoryPassed returns the position that the checkpoint of a single category has reached, or 0.
func (x *Expiry) categoryPassed(category string) uint64 {
	if x == nil {
		return 0
	}
	return x.passed[category]
}

// Inherited returns the categories that a shared rule has taken over when their own rules were removed, each as a rule with
// its own progress. Their Position is that of the removal.
func (x *Expiry) Inherited(shared ExpiryRule) (rules []ExpiryRule) {
	if _, isShared := SharedCategory(shared.Category); x == nil || !isShared {
		return nil
	}
	for _, category := range slices.Sorted(maps.Keys(x.inherited)) {
		rule := shared
		rule.Category = category
		rule.Position = x.inherited[category]
		isCovered := rule.Position <= x.periods[shared.After].rulesThrough
		if SharedRule(category) == shared.Category && rule.Position > shared.Position && !isCovered {
			rule.Passed = 0
			rules = append(rules, rule)
		}
	}
	return rules
}

// Waiting returns the positions of the last events of the streams that the latest checkpoint of a retention period has passed
// without deleting them. The caller must not modify the result.
func (x *Expiry) Waiting(after time.Duration) []uint64 {
	if x == nil {
		return nil
	}
	return x.periods[after].waiting
}

// Count returns the number of rules.
func (x *Expiry) Count() int {
	if x == nil {
		return 0
	}
	return len(x.rules)
}

// LastChange returns the position of the latest event that set or removed a rule, or 0.
func (x *Expiry) LastChange() uint64 {
	if x == nil {
		return 0
	}
	return x.lastChange
}

// PeriodPassed returns the position that the latest checkpoint of a retention period has reached, or 0.
func (x *Expiry) PeriodPassed(after time.Duration) uint64 {
	if x == nil {
		return 0
	}
	return x.periods[after].through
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

// With returns a copy of x with e applied, or x itself if e changes nothing; event.IsExpiry(e) must be true. It returns an
// *event.InvalidError if e is invalid.
func (x *Expiry) With(e *event.Event) (*Expiry, error) { return x.with(e, true /* keep */) }

// Replay is like With, but may modify x instead of copying its maps. The caller must not have shared x.
func (x *Expiry) Replay(e *event.Event) (*Expiry, error) { return x.with(e, false /* keep */) }

func (x *Expiry) with(e *event.Event, keep bool) (*Expiry, error) {
	body, err := event.DecodeExpiry(e)
	if err != nil {
		return nil, err
	}

	var next Expiry
	if x != nil {
		next = *x
	}
	changed := false
	switch b := body.(type) {
	case *event.ExpirySet:
		changed, err = next.setRule(b, e, keep)
	case *event.ExpiryEnded:
		changed = next.endRule(b.Category, e.Position, keep)
	case *event.ExpiryPassed:
		changed, err = next.notePassed(b, keep)
	case *event.ExpiryClock:
		before := next.clocks
		next.clocks, err = next.withClock(b)
		changed = !slices.Equal(before, next.clocks)
	}
	if err != nil || !changed {
		return x, err
	}
	return &next, nil
}

// writable returns a map with the entries of m that the caller may modify. It is a copy if m must be kept as it is.
func writable[K comparable, V any](m map[K]V, keep bool) map[K]V {
	switch {
	case m == nil:
		return map[K]V{}
	case keep:
		return maps.Clone(m)
	}
	return m
}

func (x *Expiry) setRule(b *event.ExpirySet, e *event.Event, keep bool) (changed bool, err error) {
	after, err := event.ParseExpiry(b.After)
	if err != nil {
		return false, err
	}
	if err := CheckCategory(b.Category); err != nil {
		return false, err
	}
	if x.rules[b.Category].After == after {
		return false, nil
	}
	x.rules = writable(x.rules, keep)
	x.rules[b.Category] = ExpiryRule{Category: b.Category, After: after, Position: e.Position, Set: e.Time, ByNumber: e.ByNumber}
	x.lastChange = e.Position
	if _, ok := x.inherited[b.Category]; ok {
		x.inherited = writable(x.inherited, keep)
		delete(x.inherited, b.Category)
	}
	return true, nil
}

func (x *Expiry) endRule(category string, position uint64, keep bool) (changed bool) {
	if _, ok := x.rules[category]; !ok {
		return false
	}
	x.rules = writable(x.rules, keep)
	delete(x.rules, category)
	x.lastChange = position

	// A shared rule takes over the category, which its checkpoints have not covered.
	if _, ok := x.rules[SharedRule(category)]; ok {
		x.inherited = writable(x.inherited, keep)
		x.inherited[category] = position
	}
	if len(x.rules) == 0 {
		x.stoppedByRestore = false
		x.clocks = nil
	}
	return true
}

func (x *Expiry) notePassed(b *event.ExpiryPassed, keep bool) (changed bool, err error) {
	if b.After == "" {
		if through, ok := x.passed[b.Category]; ok && through >= b.Through {
			return false, nil
		}
		x.passed = writable(x.passed, keep)
		x.passed[b.Category] = b.Through
		return true, nil
	}

	after, err := event.ParseExpiry(b.After)
	if err != nil || x.periods[after].through >= b.Through {
		return false, err
	}
	waiting, err := b.WaitingPositions()
	if err != nil {
		return false, err
	}
	x.periods = writable(x.periods, keep)
	x.periods[after] = periodPassed{through: b.Through, rulesThrough: b.RulesThrough, waiting: waiting}
	return true, nil
}

// CheckCategory returns an *event.InvalidError if a category or pattern cannot have an expiry rule.
func CheckCategory(category string) error {
	_, isShared := SharedCategory(category)
	reason := ""
	switch {
	case isShared:
		return nil
	case category == "":
		reason = "is missing"
	case event.IsSystem(category):
		reason = "is a system category, whose streams can't be deleted"
	case strings.Contains(category, "*") && event.Category(category) != category:
		reason = `has a '-', which only a pattern for all tenants, such as "*.session-*", may have`
	case event.Category(category) != category:
		reason = fmt.Sprintf("has a '-': the category of the stream %q is %q", category, event.Category(category))
	default:
		return nil
	}
	return &event.InvalidError{Field: "category", Reason: reason}
}

// WithStopped returns the same rules, paused or resumed.
func (x *Expiry) WithStopped(stopped bool) *Expiry {
	if x == nil || len(x.rules) == 0 || x.stoppedByRestore == stopped {
		return x
	}
	next := *x
	next.stoppedByRestore = stopped
	return &next
}
