package schema

import (
	"fmt"
	"slices"
	"strings"
)

// Version identifies one format of an event type. The version that gives a type a new name is represented as version 0 of
// that name, so that each format has one Version.
type Version struct {
	Type   string
	Number uint32
}

func (v Version) String() string { return fmt.Sprintf("%s: %d", v.Type, v.Number) }

// VersionOf returns the Version that a pin denotes.
func (g *Registry) VersionOf(typ string, number uint32) Version {
	if r := g.Registration(typ, number); r != nil && r.Continues {
		return Version{Type: r.Renamed}
	}
	return Version{typ, number}
}

// AsPin is the inverse of VersionOf: it returns v as a client would pin it.
func (g *Registry) AsPin(v Version) Version {
	if r := g.describing(v.Type, v.Number); r != nil {
		return Version{r.Type, r.Number}
	}
	return v
}

// PinOf returns the version that pins select for a type. As for a Reader, the pin of its latest name counts.
func (g *Registry) PinOf(pins map[string]uint32, typ string) (v Version, ok bool) {
	for _, name := range slices.Backward(g.Names(typ)) {
		if number, ok := pins[name]; ok {
			return g.VersionOf(name, number), true
		}
	}
	return Version{}, false
}

// CheckPin returns a *MissingError unless version v exists.
func (g *Registry) CheckPin(v Version) error {
	if v.Number > g.Newest(v.Type) {
		return &MissingError{Type: v.Type, Schema: v.Number, instead: g.Renaming(v.Type)}
	}
	return nil
}

// Latest returns the latest version among all names of a type.
func (g *Registry) Latest(typ string) Version {
	names := g.Names(typ)
	name := names[len(names)-1]
	return Version{name, g.Newest(name)}
}

// Default returns the version in which clients without a pin read a type.
func (g *Registry) Default(typ string) Version {
	name, number := (&Reader{registry: g}).place(typ)
	if name == "" {
		return g.Latest(typ)
	}
	return g.VersionOf(name, number)
}

// Precedes reports whether upcasts lead from version a to a different version b.
func (g *Registry) Precedes(a, b Version) bool {
	if a.Type == b.Type {
		return a.Number < b.Number
	}
	return g.leads(a.Type, b.Type)
}

// Between returns the conversion between two versions of a type, in either direction. It uses no schema that is later than
// both, so a new schema never changes its results.
func (g *Registry) Between(from, to Version) Conversion {
	result := Conversion{Type: from.Type, End: from}
	for g.Precedes(to, result.End) && !result.impossible {
		g.addStepDown(&result, to)
	}
	return result.Then(g.FullConversion(result.End, true /* conforms */, g.Goal(to)))
}

// Goal returns a function that yields, for each name of a type, the version up to which its events are upcast to reach version to.
func (g *Registry) Goal(to Version) func(name string) uint32 {
	return func(name string) uint32 {
		switch {
		case name == to.Type:
			return to.Number
		case g.leads(name, to.Type):
			return g.Newest(name)
		}
		return 0
	}
}

// addStepDown extends c by one step towards the earlier version to. A downcast may lead to an even earlier one.
func (g *Registry) addStepDown(c *Conversion, to Version) {
	at := g.AsPin(c.End)
	if g.Registration(at.Type, at.Number) == nil {
		c.impossible = true
		return
	}
	current := g.types[at.Type].steps[at.Number-1]
	var earliest uint32
	if at.Type == to.Type {
		earliest = to.Number
	}
	isSameData := func(older uint32) bool {
		_, source := current.upcastFrom(older)
		return older >= earliest && strings.TrimSpace(source) == "data"
	}

	older := at.Number - 1
	isDetour := current.DownTo() < earliest && isSameData(older)
	switch {
	case current.downcast != nil && !isDetour:
		older = current.DownTo()
		if strings.TrimSpace(current.Downcast) != "data" {
			c.steps = append(c.steps, Step{expression: current.downcast})
		}
	case isSameData(current.DownTo()):
		older = current.DownTo()
	case current.upcasts[older] != nil && !isSameData(older):
		c.steps = append(c.steps, Step{expression: current.upcasts[older], Reversed: true})
	}
	c.Type = at.Type
	c.End = Version{at.Type, older}
}

// ReplacesUpcast reports whether a version after from, up to and including to, has an upcast in "from". Older events may
// then reach version to without passing through version from. It ignores schemas from before a cluster version.
func (g *Registry) ReplacesUpcast(from, to Version, sinceClusterVersion uint32) bool {
	for _, name := range g.Names(to.Type) {
		for number := uint32(1); number <= g.Newest(name); number++ {
			v := g.VersionOf(name, number)
			r := g.Registration(name, number)
			isBetween := g.Precedes(from, v) && !g.Precedes(to, v)
			if isBetween && len(r.From) > 0 && r.Version >= sinceClusterVersion {
				return true
			}
		}
	}
	return false
}
