package process

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// NameSearch looks for steps, waits, markers and compensations in the history that a replay of a workflow would read.
type NameSearch struct {
	Group   *Group
	Missing []string // the names that have not been found so far

	rerun *rerunData // set once the search has passed the beginning of a rerun
}

// Visit examines the next event of the workflow's stream, newest first. It returns false when the search is complete.
func (s *NameSearch) Visit(e *event.Event) (more bool) {
	if s.rerun == nil || s.rerun.keptAt(e.Position) != nil {
		recorded := s.Group.recordedNames(e, notesOf(e))
		s.Missing = slices.DeleteFunc(s.Missing, func(name string) bool { return s.Group.isAmong(name, recorded...) })
	}
	switch {
	case len(s.Missing) == 0:
		return false
	case s.rerun != nil:
		return e.Position > s.rerun.Begun
	case s.Group.BeginsOrEnds(e):
		var begun begunData
		if json.Unmarshal(e.Data, &begun) == nil {
			s.rerun = begun.Rerun
		}
		return s.rerun != nil
	}
	return true
}

// recordedNames returns the names by which the parts of the history that e records can be declared as removed.
func (g *Group) recordedNames(e *event.Event, meta notes) []string {
	var data struct {
		Step, Name string
		For        []string
	}
	if !strings.HasPrefix(e.Type, g.Own("")) || json.Unmarshal(e.Data, &data) != nil {
		return append(meta.Compensations, e.Type)
	}
	switch {
	case e.Type == g.Own(TypeWaited) && len(e.Meta) == 0: // workers before release 0.4 do not record the awaited types
		return slices.Concat(g.Types, []string{waitName(&meta)})
	case e.Type == g.Own(TypeWaited), e.Type == g.Own(TypeWaiting):
		meta.For = append(meta.For, data.For...)
		data.Name = waitName(&meta)
	}
	return slices.Concat(meta.Compensations, meta.For, []string{cmp.Or(data.Step, data.Name, e.Type)})
}
