package schema

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"cairn/event"
)

// checkExamples tests the upcasts and the downcast of the new schema version s against its examples.
func (g *Registry) checkExamples(s *step) error {
	for i := range s.Examples {
		ex := &s.Examples[i]
		at := fmt.Sprintf("examples[%d]", i)
		if err := g.checkUpcast(s, ex, at); err != nil {
			return err
		}
		if s.downcast != nil {
			if err := g.checkDowncast(s, ex, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkUpcast refuses an example unless the upcast converts its old data to its new data, and both conform to their
// schemas. at is the path of the example, for error messages.
func (g *Registry) checkUpcast(s *step, ex *Example, at string) error {
	older := s.Number - 1
	if ex.Schema != nil {
		older = *ex.Schema
	}
	if older > 0 {
		if violations := g.types[s.Type].steps[older-1].plain(ex.Old); violations != nil {
			return refusef(at+".old", "is %v", &Violation{s.Type, older, violations})
		}
	}
	u, err := s.upcasts[older].get()
	if err != nil {
		return err
	}
	got, _, err := u.run(specimen(s.Type, older, ex.Old), math.MaxInt)
	if err != nil {
		return refusef(at+".old", "the upcast fails: %v", err)
	}
	// This runs in Apply, so the result must not change between releases: a number beyond the limits has always counted
	// as a mismatch.
	_, m, err := decode(got)
	if err != nil || m.number != "" || !event.SameContent(&event.Event{Data: got}, &event.Event{Data: ex.New}) {
		return refusef(at+".new", "is not the result of the upcast, which is %s", clip(string(got)))
	}
	if violations := s.plain(ex.New); violations != nil {
		return refusef(at+".new", "is %v", &Violation{s.Type, s.Number, violations})
	}
	if c := g.types[s.Renamed]; c != nil {
		if violations := c.steps[len(c.steps)-1].plain(ex.New); violations != nil {
			return refusef(at+".new", "is %v", &Violation{s.Renamed, c.newest(), violations})
		}
	}
	return nil
}

// checkDowncast refuses a downcast whose result is not valid under the older schema. It need not be the
// old data of the example, because the upcast may have lost some of it.
func (g *Registry) checkDowncast(s *step, ex *Example, at string) error {
	u, err := s.downcast.get()
	if err != nil {
		return err
	}
	got, _, err := u.run(specimen(s.Type, s.Number, ex.New), math.MaxInt)
	if err != nil {
		return refusef(at+".new", "the downcast fails: %v", err)
	}
	if older := s.DownTo(); older > 0 {
		if found := g.types[s.Type].steps[older-1].plain(got); found != nil {
			return refusef("downcast", "produces %s from %s.new, which is %v", clip(string(got)), at, &Violation{s.Type, older, found})
		}
	}
	return nil
}

// DownTo returns the schema version that the downcast produces. That is the oldest nonzero version in From, because the
// versions in between may be faulty, and otherwise the previous version. 0 means the format before the first schema.
func (r *Registration) DownTo() uint32 {
	for _, older := range slices.Sorted(maps.Keys(r.From)) {
		if older > 0 {
			return older
		}
	}
	return r.Number - 1
}

// specimen returns the event that an upcast reads when it is tested with an example.
func specimen(typ string, number uint32, data []byte) *event.Event {
	return &event.Event{Position: 1, Version: 1, Stream: "example-1", Type: typ, ID: "example", Schema: number, Data: data}
}
