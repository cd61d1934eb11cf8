package index

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"cairn/event"
)

// Streams returns up to limit streams whose names have the prefix and are
// greater than after, in byte order of names.
func (v *View) Streams(prefix, after string, limit int) ([]event.StreamVersion, error) {
	found, _, err := v.StreamPage(prefix, after, limit, math.MaxInt)
	return found, err
}

// StreamPage is like Streams, but stops early once it has skipped about maxSkipped hidden streams. It then returns the name
// after which the list continues, and otherwise "".
func (v *View) StreamPage(prefix, after string, limit, maxSkipped int) (found []event.StreamVersion, resumeAfter string, err error) {
	if limit <= 0 {
		return nil, "", v.err
	}

	visited := 0
	for size := limit; ; size = max(limit, hiddenStreams) {
		seen := 0 // streams visited, including hidden ones
		err := v.eachName(kindStream, prefix, after, size, func(name string, stored *head) (bool, error) {
			h, err := v.headOfName(name, stored)
			if h.Version == 0 {
				return false, err
			}
			seen++
			after = name
			if len(found) < limit && !v.hidden.Has(h.Last) {
				found = append(found, event.StreamVersion{Stream: name, Version: h.Version})
			}
			return true, err
		})
		if err != nil || len(found) == limit || seen < size {
			return found, "", err
		}
		visited += seen
		if visited-len(found) >= maxSkipped {
			return found, after, nil
		}
	}
}

// hiddenStreams is the minimum page size that Streams uses after hidden (deleted) streams have left a page short.
const hiddenStreams = 1000

func (v *View) headOfName(stream string, stored *head) (Head, error) {
	if stored == nil {
		return v.Head(stream)
	}
	return v.headOf(stream, *stored)
}

// Name describes an event type, tag or category and the events that have it.
type Name struct {
	Text   string
	Events uint64
	Last   uint64 // position of the newest event with this name
}

// Types, Tags and Categories return up to limit names that have the prefix and sort after the given name. Types and
// tags of system events are excluded. A name whose events are all beyond the view's position may be listed with zero
// events.
func (v *View) Types(prefix, after string, limit int) ([]Name, error) {
	return v.names(kindType, prefix, after, limit)
}

func (v *View) Tags(prefix, after string, limit int) ([]Name, error) {
	return v.names(kindTag, prefix, after, limit)
}

func (v *View) Categories(prefix, after string, limit int) ([]Name, error) {
	return v.names(kindCategory, prefix, after, limit)
}

// Type, Tag and Category look up a single name. Events is 0 if the name is unknown.
func (v *View) Type(text string) (Name, error)     { return v.name(kindType, text) }
func (v *View) Tag(text string) (Name, error)      { return v.name(kindTag, text) }
func (v *View) Category(text string) (Name, error) { return v.name(kindCategory, text) }

func (v *View) name(k kind, text string) (n Name, err error) {
	l := v.list(k, text, 0, &err)
	defer l.close()
	n = Name{Text: text, Events: l.count()}
	if v.hidden != nil {
		n.Events -= v.newHiddenCounter(forward{l}).countThrough(v.at)
	}
	if n.Events > 0 {
		n.Last = v.lastVisible(l)
	}
	return n, err
}

// names returns up to limit names that have the prefix and are greater than after, in byte order.
func (v *View) names(k kind, prefix, after string, limit int) (found []Name, err error) {
	err = v.eachName(k, prefix, after, limit, func(text string, _ *head) (bool, error) {
		n, err := v.name(k, text)
		found = append(found, n)
		return true, err
	})
	return found, err
}

// eachName calls visit, in byte order, for the names that have the prefix and are greater than after, until visit has
// returned true limit times. stored is the name's head record from Pebble, or nil if the name also has postings in an
// in-memory overlay.
func (v *View) eachName(k kind, prefix, after string, limit int, visit func(name string, stored *head) (bool, error)) error {
	if v.err != nil || limit <= 0 {
		return v.err
	}
	from := firstName(prefix, after)
	inMemory := v.addedNames(k, prefix, from, limit)
	counted := 0
	emit := func(name string, stored *head) error {
		counts, err := visit(name, stored)
		if counts {
			counted++
		}
		return err
	}

	// Merge the sorted names from memory into those from Pebble.
	err := v.storedNames(k, prefix, from, func(name string, stored *head) (more bool, err error) {
		for len(inMemory) > 0 && inMemory[0] < name && counted < limit && err == nil {
			err = emit(inMemory[0], nil)
			inMemory = inMemory[1:]
		}
		if counted == limit || err != nil {
			return false, err
		}
		if len(inMemory) > 0 && inMemory[0] == name {
			inMemory = inMemory[1:]
			stored = nil // the head record lacks the postings in memory
		}
		err = emit(name, stored)
		return counted < limit, err
	})
	for err == nil && len(inMemory) > 0 && counted < limit {
		err = emit(inMemory[0], nil)
		inMemory = inMemory[1:]
	}
	if err != nil {
		return fmt.Errorf("list names: %w", err)
	}
	return nil
}

// firstName returns the lower bound of the names that have the prefix and are greater than after.
func firstName(prefix, after string) string {
	if after >= prefix && after != "" {
		return after + "\x00"
	}
	return prefix
}

// addedNames returns the sorted matching names from the in-memory overlays. It includes at least the first limit
// matches and may return more.
func (v *View) addedNames(k kind, prefix, from string, limit int) []string {
	var names []string
	for _, o := range [...]*overlay{v.active, v.frozen} {
		switch {
		case o == nil:
		case k == kindStream:
			names = append(names, o.listStreams(v.index.mu.RLocker(), prefix, from, v.at, limit)...)
		case k == kindCategory:
			names = append(names, o.listCategories(v.index.mu.RLocker(), prefix, from, v.at, limit)...)
		default:
			names = append(names, o.listNames(v.index.mu.RLocker(), k, prefix, from, v.at)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// headNameOffset is where the name begins in the key of a head record, after prefixHead and the kind byte.
const headNameOffset = 2

// storedNames calls found, in byte order, for each name in Pebble that has the prefix and is ≥ from.
func (v *View) storedNames(k kind, prefix, from string, found func(name string, h *head) (more bool, err error)) (err error) {
	lower := headKey(nil, appendTerm(nil, k, from))
	upper := headKey(nil, []byte{byte(k) + 1})
	it, err := snapshotOf(v.committed).NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	var tail []uint64
	for valid := it.First(); valid; valid = it.Next() {
		name := string(it.Key()[headNameOffset:])
		if !strings.HasPrefix(name, prefix) {
			return nil
		}
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		h, err := decodeHead(it.Key(), value, tail)
		if err != nil {
			return err
		}
		tail = h.tail
		if more, err := found(name, &h); err != nil || !more {
			return err
		}
	}
	return it.Error()
}
