package removal

import (
	"context"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/removed"
)

// expiryScan reads the events that several expiry rules govern, each once. It works in rounds, and a round covers all
// events up to a position. If few events are new since the last round, it reads them straight from the log, which costs
// nothing per rule. Otherwise it reads each category through the index, which costs nothing per unrelated event.
type expiryScan struct {
	expiry *removed.Expiry         // the state from which rules was taken
	rules  map[string]*scannedRule // by category or pattern

	roundThrough uint64      // the position up to which the current or last round reads
	ranges       []scanRange // what the current round has yet to read
	hasNewRules  bool        // a rule has been in no round
	categories   int         // the number of categories that the last search for those of shared rules has listed
}

// scannedRule is the progress of one rule.
type scannedRule struct {
	category    string // the category or pattern of the rule that governs the streams
	setAt       uint64 // removed.ExpiryRule.Position
	readThrough uint64 // the rule's events up to this position have been read
	isInRound   bool   // the current round covers the rule
}

// scanRange is the events of a category in the position range (after, through]. The empty category selects all events.
type scanRange struct {
	category       string
	after, through uint64
}

// categoriesPage is the number of categories that are listed at a time.
const categoriesPage = 1_000

// setRules replaces the rules. Those that have not changed keep their progress. A category that a shared rule has inherited
// is scanned like a new rule, so that the rule's other categories are not read again.
func (s *expiryScan) setRules(expiry *removed.Expiry, rules []removed.ExpiryRule) {
	next := make(map[string]*scannedRule, len(rules))
	add := func(rule removed.ExpiryRule, governedBy string) {
		scanned := s.rules[rule.Category]
		if scanned == nil || scanned.setAt != rule.Position {
			scanned = &scannedRule{category: governedBy, setAt: rule.Position, readThrough: rule.Passed}
			s.hasNewRules = true
		}
		next[rule.Category] = scanned
	}
	for _, rule := range rules {
		add(rule, rule.Category)
		for _, inherited := range expiry.Inherited(rule) {
			add(inherited, rule.Category)
		}
	}

	// An inherited category keeps its own progress, because this scan may not have reached the checkpoint that now covers it.
	for category, scanned := range s.rules {
		_, hasOwnRule := expiry.Rule(category)
		isRuleUnchanged := next[scanned.category] == s.rules[scanned.category]
		if next[category] == nil && isRuleUnchanged && !hasOwnRule {
			next[category] = scanned
		}
	}
	s.expiry = expiry
	s.rules = next
}

// ruleOf returns the rule that governs a category, as in removed.Expiry.Governing, or nil if it is not one of the scan's.
func (s *expiryScan) ruleOf(category string) *scannedRule {
	if rule := s.rules[category]; rule != nil {
		return rule
	}
	if _, hasOwnRule := s.expiry.Rule(category); hasOwnRule {
		return nil
	}
	return s.rules[removed.SharedRule(category)]
}

func (s *expiryScan) inRound() bool { return len(s.ranges) > 0 }

// passed returns the position up to which the events of all rules have been read.
func (s *expiryScan) passed() uint64 {
	passed := uint64(math.MaxUint64)
	for _, rule := range s.rules {
		passed = min(passed, rule.readThrough)
	}
	return passed
}

// beginRound plans the reading of all events up to a position, unless there is nothing new.
func (s *expiryScan) beginRound(v *fsm.View, through uint64) error {
	if through <= s.roundThrough && !s.hasNewRules {
		return nil
	}

	// The log is read from logAfter on. The index supplies the earlier events of the rules that have not come that far.
	logAfter := through
	isFew := through > s.roundThrough && through-s.roundThrough <= uint64(len(s.rules)+s.categories)
	if isFew {
		logAfter = s.roundThrough
	}
	ranges, err := s.categoryRanges(v, logAfter)
	if err != nil {
		return err
	}
	if isFew {
		ranges = append(ranges, scanRange{after: logAfter, through: through})
	}

	for _, rule := range s.rules {
		rule.isInRound = true
	}
	s.ranges = ranges
	s.roundThrough = through
	s.hasNewRules = false
	s.endRoundIfRead()
	return nil
}

// categoryRanges returns, for each category of the rules, the unread events up to a position.
func (s *expiryScan) categoryRanges(v *fsm.View, through uint64) (ranges []scanRange, err error) {
	var categories []string
	isSharedBehind := false
	for name, rule := range s.rules {
		if rule.readThrough >= through {
			continue
		}
		if _, isShared := removed.SharedCategory(name); isShared {
			isSharedBehind = true
		} else {
			categories = append(categories, name)
		}
	}
	slices.Sort(categories)
	if isSharedBehind {
		shared, err := s.sharedCategories(v)
		if err != nil {
			return nil, err
		}
		categories = append(categories, shared...)
	}

	for _, category := range categories {
		if after := s.ruleOf(category).readThrough; after < through {
			ranges = append(ranges, scanRange{category: category, after: after, through: through})
		}
	}
	return ranges, nil
}

// sharedCategories returns the categories that have unread events, and that one of the scan's shared rules governs.
func (s *expiryScan) sharedCategories(v *fsm.View) (categories []string, err error) {
	defer v.Index().Hide(v.Index().Hidden())
	v.Index().Hide(nil) // the list would otherwise count the deleted events of each category
	s.categories = 0
	for after := ""; ; {
		page, err := v.Index().Categories("", after, categoriesPage)
		if err != nil {
			return nil, err
		}
		s.categories += len(page)
		for _, name := range page {
			rule := s.ruleOf(name.Text)
			if rule != nil && s.rules[name.Text] == nil && name.Last > rule.readThrough {
				categories = append(categories, name.Text)
			}
		}
		if len(page) < categoriesPage {
			return categories, nil
		}
		after = page[len(page)-1].Text
	}
}

// next calls visit for the round's next events until it returns false, or expiryReads events or ranges have been read.
func (s *expiryScan) next(ctx context.Context, v *fsm.View, visit func(*event.Event) (more bool, err error)) error {
	reads := 0
	wantsMore := true
	for s.inRound() && wantsMore && reads < expiryReads {
		r := &s.ranges[0]
		reads++
		isComplete := true
		events := fsm.Selection{Filter: event.Filter{Category: r.category}, After: r.after, Before: r.through + 1}
		err := v.Each(ctx, events, func(e *event.Event) (_ bool, err error) {
			rule := s.ruleOf(event.Category(e.Stream))
			if rule != nil && rule.isInRound && e.Position > rule.readThrough {
				wantsMore, err = visit(e)
				if err != nil {
					return false, err
				}
			}
			r.after = e.Position
			reads++
			isComplete = wantsMore && reads < expiryReads
			return isComplete, nil
		})
		if err != nil {
			return err
		}
		if isComplete {
			s.ranges = s.ranges[1:]
			s.endRoundIfRead()
		}
	}
	return nil
}

// endRoundIfRead advances the round's rules once all its ranges have been read.
func (s *expiryScan) endRoundIfRead() {
	if s.inRound() {
		return
	}
	for _, rule := range s.rules {
		if rule.isInRound {
			rule.readThrough = max(rule.readThrough, s.roundThrough)
			rule.isInRound = false
		}
	}
}
