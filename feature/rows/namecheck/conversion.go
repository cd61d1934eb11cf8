package namecheck

import (
	"fmt"
	"maps"
	"slices"

	"cairn/fsm/projection/schema"
)

// checkConversions checks the upcasts and the downcast of a version, except those that a later version replaces.
func (c *checker) checkConversions(s Schema) {
	checkUpcast := func(place, source string, older uint32) {
		if !c.hasLater(s, func(later *schema.Registration) bool { return later.From[older] != "" }) {
			c.checkConversion(s, place, source, older, s.Number)
		}
	}
	checkUpcast("upcast", s.Upcast, s.Number-1)
	for _, older := range slices.Sorted(maps.Keys(s.From)) {
		checkUpcast(fmt.Sprintf("from.%d", older), s.From[older], older)
	}
	if !c.hasLater(s, func(later *schema.Registration) bool { return later.Downcast != "" && later.DownTo() <= s.DownTo() }) {
		c.checkConversion(s, "downcast", s.Downcast, s.Number, s.DownTo())
	}
}

func (c *checker) hasLater(s Schema, matches func(*schema.Registration) bool) bool {
	for number := s.Number + 1; number <= c.Types.Newest(s.Type); number++ {
		if matches(c.Types.Registration(s.Type, number)) {
			return true
		}
	}
	return false
}

func (c *checker) checkConversion(s Schema, place, source string, from, to uint32) {
	if source == "" {
		return
	}
	input := c.shapeOf(schema.Version{Type: s.Type, Number: from})
	output := c.shapeOf(schema.Version{Type: s.Type, Number: to})
	tree := parse(source, "data", "event")
	walk := func(data shape) (*walker, value) {
		w := &walker{stepsLeft: new(maxSteps)}
		return w, w.eval(tree, scope{"data": {data, "data"}, "event": eventWith(data)})
	}
	id := fmt.Sprintf("schema %s/%d %s", s.Type, s.Number, place)

	w, result := walk(input)
	if w.branches { // it may supply a default for a field of the other version, which some events already have
		w, _ = walk(union(input, output))
	}
	for _, m := range w.misses {
		c.reportf(id+" uses "+m.path(), s.Source, "%s: version %d does not declare %s%s", place, from, m.path(), m.advice())
	}
	for _, path := range lostFields("data", input, output, result.shape) {
		c.reportf(id+" loses "+path, s.Source, "%s: loses %s, which versions %d and %d both declare; data.with({…}) keeps the fields that it does not set",
			place, path, min(from, to), max(from, to))
	}
}

// lostFields returns the paths of the members that input and output both declare, and that result lacks.
func lostFields(path string, input, output, result shape) (lost []string) {
	declared := output.names()
	for _, name := range input.names() {
		switch {
		case !slices.Contains(declared, name):
		case result.lacks(name):
			lost = append(lost, joinPath(path, name))
		default:
			lost = append(lost, lostFields(joinPath(path, name), input.member(name), output.member(name), result.member(name))...)
		}
	}
	return lost
}
