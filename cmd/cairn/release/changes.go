package release

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"regexp"
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/internal/jsondiff"
)

var (
	// expressionPath matches the fields of projections and schemas that hold expressions.
	expressionPath = regexp.MustCompile(`^/(key|upcast|downcast|(when|ends|parts|from)/[^/]*|guards/[^/]*/\d+/rule)$`)
	filterElement  = regexp.MustCompile(`^/match/(\w+)/\d+$`)
)

// compare sets the changes between two canonical definitions, omitting expressions that were only reformatted.
func (s *Step) compare(old, next []byte) error {
	all, err := jsondiff.Of(old, next)
	if err != nil {
		return err
	}
	var before, after struct {
		Match map[string]jsontext.Value `json:"match"`
	}
	if err := json.Unmarshal(old, &before); err != nil {
		return err
	}
	if err := json.Unmarshal(next, &after); err != nil {
		return err
	}
	for _, c := range all {
		// The lists of a filter are sorted sets. They are shown whole, because one insertion shifts all later elements.
		if found := filterElement.FindStringSubmatch(c.Path); found != nil {
			c = jsondiff.Change{Path: "/match/" + found[1], Old: before.Match[found[1]], New: after.Match[found[1]]}
		}
		if s.Kind == "group" || !isReformatted(c) { // a group's key is not an expression
			s.Changes = append(s.Changes, c)
		}
	}
	s.Changes = slices.CompactFunc(s.Changes, func(a, b jsondiff.Change) bool { return a.Path == b.Path })
	return nil
}

func isReformatted(c jsondiff.Change) bool {
	var old, next string
	areStrings := json.Unmarshal(c.Old, &old) == nil && json.Unmarshal(c.New, &next) == nil
	return areStrings && expressionPath.MatchString(c.Path) && expr.Equivalent(old, next)
}
