package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"cairn/event"
)

// model is the reference implementation of the index: a list of all events that is scanned linearly.
type model struct {
	events []event.Event // position p is at p-1
	extra  map[string]string
}

func newModel() *model { return &model{extra: map[string]string{}} }

// cut rolls the model back to a committed position.
func (m *model) cut(position uint64, extra map[string]string) {
	m.events = m.events[:position:position]
	m.extra = map[string]string{}
	maps.Copy(m.extra, extra)
}

func (m *model) last() uint64 { return uint64(len(m.events)) }

func (m *model) stream(name string, at uint64) (positions []uint64) {
	return m.where(at, func(e *event.Event) bool { return e.Stream == name })
}

func (m *model) where(at uint64, want func(*event.Event) bool) (positions []uint64) {
	for i := range m.events[:at] {
		if want(&m.events[i]) {
			positions = append(positions, uint64(i+1))
		}
	}
	return positions
}

func (m *model) head(stream string, at uint64) Head {
	of := m.stream(stream, at)
	if len(of) == 0 {
		return Head{}
	}
	return Head{Version: uint64(len(of)), Last: of[len(of)-1]}
}

func (m *model) lookup(id, stream string, at uint64) (uint64, bool) {
	of := m.where(at, func(e *event.Event) bool { return e.IDChosen && e.ID == id && e.Stream == stream })
	if len(of) == 0 {
		return 0, false
	}
	return of[0], true
}

func (m *model) streams(prefix, after string, limit int, at uint64) (found []event.StreamVersion) {
	versions := map[string]uint64{}
	for _, e := range m.events[:at] {
		versions[e.Stream]++
	}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if len(found) < limit && strings.HasPrefix(name, prefix) && name > after {
			found = append(found, event.StreamVersion{Stream: name, Version: versions[name]})
		}
	}
	return found
}

// The vocabulary of events and queries is small, so that they often match, and includes names whose keys could be confused.
var (
	streamWords = []string{
		"a", "a-", "a-1", "a-10", "a-2", "ab-1", "b-1", "b-1\x00", "b-1\x00\xff", "ü-1", "$log", "$members", "$m-1",
		"0190b5c8-7f1e-7abc-8def-0123456789ab",
	}
	typeWords = []string{"T", "U", "V", "T\x00"}
	tagWords  = []string{"x:1", "x:2", "y:1", "y:2", "rare", "", "x"}
	idWords   = []string{
		"", "c", "cc", "0190b5c8-7f1e-7abc-8def-0123456789ab", "0190b5c8-7f1e-7abc-8def-0123456789AB", "\x01\x90\xb5\xc8\x7f\x1e\x7a\xbc\x8d\xef\x01\x23\x45\x67\x89\xab",
	}
)

func pick(rng *rand.Rand, words []string) string { return words[rng.IntN(len(words))] }

// add makes the next event and appends it to the model.
func (m *model) add(rng *rand.Rand) *event.Event {
	stream := pick(rng, streamWords)
	if rng.IntN(2) == 0 {
		stream = "a-1" // makes one stream long enough for many blocks
	}
	e := event.Event{
		Position:      m.last() + 1,
		Version:       m.head(stream, m.last()).Version + 1,
		Stream:        stream,
		Type:          pick(rng, typeWords),
		CorrelationID: pick(rng, idWords),
		CausationID:   pick(rng, idWords),
		Compensates:   pick(rng, idWords),
	}
	for rng.IntN(3) > 0 && len(e.Tags) < 6 {
		e.Tags = append(e.Tags, pick(rng, tagWords)) // duplicate tags are possible
	}
	if rng.IntN(2) == 0 {
		e.ID, e.IDChosen = fmt.Sprintf("id-%d", rng.IntN(50)), true
		if rng.IntN(2) == 0 {
			e.ID = fmt.Sprintf("0190b5c8-7f1e-7abc-8def-0123456789%02x", rng.IntN(50))
		}
		if _, known := m.lookup(e.ID, stream, m.last()); known {
			e.IDChosen = false
		}
	}
	m.events = append(m.events, e)
	return &m.events[len(m.events)-1]
}

func randomQuery(rng *rand.Rand) (q event.Query) {
	for range rng.IntN(4) {
		var it event.QueryItem
		for range rng.IntN(3) {
			it.Types = append(it.Types, pick(rng, append(typeWords, "unknown")))
		}
		for range rng.IntN(4) {
			it.Tags = append(it.Tags, pick(rng, append(tagWords, "unknown")))
		}
		q.Items = append(q.Items, it)
	}
	userStreams := streamWords[:9]
	if rng.IntN(4) == 0 {
		q.Category = event.Category(pick(rng, userStreams))
	}
	if rng.IntN(4) == 0 {
		q.Streams = []string{pick(rng, userStreams), pick(rng, userStreams), "unknown"}
	}
	if rng.IntN(3) == 0 {
		q.StreamPrefix = pick(rng, prefixWords)
	}
	return q
}

var prefixWords = []string{"a", "a-", "a-1", "b-", "$", "$m-", "b-1\x00", "z", "ü"}

func randomFilter(rng *rand.Rand) (f event.Filter) {
	if rng.IntN(2) == 0 {
		f.Query = randomQuery(rng)
	}
	if rng.IntN(4) == 0 {
		f.Stream = pick(rng, streamWords)
	}
	if rng.IntN(4) == 0 {
		f.Category = event.Category(pick(rng, streamWords))
	}
	if rng.IntN(4) == 0 {
		f.StreamPrefix = pick(rng, prefixWords)
	}
	if rng.IntN(4) == 0 {
		f.CorrelationID = pick(rng, idWords)
	}
	if rng.IntN(4) == 0 {
		f.CausationID = pick(rng, idWords)
	}
	if rng.IntN(4) == 0 {
		f.Compensates = pick(rng, idWords)
	}
	return f
}

// indexed reports whether any part of f can use an index.
func indexed(f *event.Filter) bool {
	all := len(f.Query.Items) == 0 || slices.ContainsFunc(f.Query.Items, func(it event.QueryItem) bool {
		return len(it.Types) == 0 && len(it.Tags) == 0
	})
	return !all || f.Query.NamesStreams() || f.Stream != "" || f.Category != "" || f.CorrelationID != "" || f.CausationID != "" || f.Compensates != "" ||
		f.StreamPrefix != ""
}

// seen counts the cases that the checks have covered, so that a test can fail if one never occurred.
type seen struct {
	exact, inexact, unindexed, conflicts, free int
}

// reporter is *testing.T or *rapid.T.
type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// check runs one query of each kind on a view and compares the results with the model.
func (m *model) check(t reporter, v *View, rng *rand.Rand, s *seen) {
	t.Helper()
	m.checkLookups(t, v, rng)
	m.checkConflict(t, v, rng, s)
	m.checkStreams(t, v, rng)
	m.checkStream(t, v, rng)
	m.checkSelect(t, v, rng, s)
	m.checkCounts(t, v, rng)
	m.checkNames(t, v, rng)
}

func (m *model) checkCounts(t reporter, v *View, rng *rand.Rand) {
	t.Helper()
	at, f := v.Position(), randomFilter(rng)
	f.FromTime, f.ToTime = 0, 0
	if rng.IntN(4) == 0 {
		f = event.Filter{StreamPrefix: pick(rng, prefixWords)}
	}
	positions := []uint64{0, rng.Uint64N(at + 1), rng.Uint64N(at + 1), at}
	slices.Sort(positions)
	got, err := v.Counts(&f, positions)
	if err != nil || len(got) != len(positions) {
		t.Fatalf("at %d: Counts(%+v, %d) = %d, %v", at, f, positions, got, err)
	}
	for i, p := range positions {
		if want := len(m.where(p, f.Matches)); got[i] != uint64(want) {
			t.Fatalf("at %d: Counts(%+v, %d) = %d, of the last should be %d", at, f, positions[:i+1], got[:i+1], want)
		}
	}
}

func (m *model) checkNames(t reporter, v *View, rng *rand.Rand) {
	t.Helper()
	at := v.Position()
	var prefix, after string
	if rng.IntN(2) == 0 {
		prefix = pick(rng, prefixWords)
	}
	if rng.IntN(2) == 0 {
		after = pick(rng, append(streamWords, prefixWords...))
	}
	limit := 1 + rng.IntN(8)
	for what, list := range map[string]struct {
		names func(prefix, after string, limit int) ([]Name, error)
		of    func(e *event.Event) []string
	}{
		"types": {v.Types, func(e *event.Event) []string {
			if event.IsSystem(e.Stream) {
				return nil
			}
			return []string{e.Type}
		}},
		"tags": {v.Tags, func(e *event.Event) []string {
			if event.IsSystem(e.Stream) {
				return nil
			}
			return slices.Compact(slices.Sorted(slices.Values(e.Tags)))
		}},
		"categories": {v.Categories, func(e *event.Event) []string { return []string{event.Category(e.Stream)} }},
	} {
		all := map[string]Name{}
		for i := range m.events[:at] {
			for _, text := range list.of(&m.events[i]) {
				if (after == "" || text > after) && strings.HasPrefix(text, prefix) {
					all[text] = Name{text, all[text].Events + 1, uint64(i + 1)}
				}
			}
		}
		got, err := list.names(prefix, after, limit)
		var want []Name
		for _, text := range slices.Sorted(maps.Keys(all)) {
			if len(got) < limit || text <= got[len(got)-1].Text { // later names belong to the next page
				want = append(want, all[text])
			}
		}
		there := slices.DeleteFunc(slices.Clone(got), func(n Name) bool { return n.Events == 0 }) // drops names whose events all follow the view's position
		if err != nil || len(got) > limit || !slices.Equal(there, want) {
			t.Fatalf("at %d: %s(%q, %q, %d) = %v, %v, want %v", at, what, prefix, after, limit, got, err, want)
		}
	}
}

func (m *model) checkLookups(t reporter, v *View, rng *rand.Rand) {
	t.Helper()
	at := v.Position()
	stream := pick(rng, append(streamWords, "missing"))
	got, err := v.Head(stream)
	if want := m.head(stream, at); err != nil || got != want {
		t.Fatalf("at %d: Head(%q) = %v, %v, want %v", at, stream, got, err, want)
	}
	id := randomID(rng)
	if rng.IntN(2) == 0 && at > 0 {
		e := m.events[rng.Uint64N(at)]
		id, stream = e.ID, e.Stream
	}
	position, ok, err := v.Lookup(id, stream)
	if want, found := m.lookup(id, stream, at); err != nil || ok != found || ok && position != want {
		t.Fatalf("at %d: Lookup(%q, %q) = %d, %t, %v, want %d, %t", at, id, stream, position, ok, err, want, found)
	}
}

// randomID returns an ID that an event may have, or a similar one.
func randomID(rng *rand.Rand) string {
	return pick(rng, []string{fmt.Sprintf("id-%d", rng.IntN(50)), fmt.Sprintf("0190b5c8-7f1e-7abc-8def-0123456789%02x", rng.IntN(100))})
}

func (m *model) checkConflict(t reporter, v *View, rng *rand.Rand, s *seen) {
	t.Helper()
	at := v.Position()
	q, after := randomQuery(rng), rng.Uint64N(at+3)
	if rng.IntN(2) == 0 {
		after = at - min(at, rng.Uint64N(5))
	}
	got, ok, err := v.Conflict(q, after)
	want := m.where(at, func(e *event.Event) bool { return e.Position > after && q.Matches(e) })
	if err != nil || ok != (len(want) > 0) || ok && got != want[0] {
		t.Fatalf("at %d: Conflict(%+v, %d) = %d, %t, %v, want the first of %d", at, q, after, got, ok, err, want)
	}
	if ok {
		s.conflicts++
	} else {
		s.free++
	}
}

func (m *model) checkStreams(t reporter, v *View, rng *rand.Rand) {
	t.Helper()
	var prefix, after string
	if rng.IntN(2) == 0 {
		prefix = pick(rng, prefixWords)
	}
	if rng.IntN(2) == 0 {
		after = pick(rng, append(streamWords, prefixWords...))
	}
	limit := 1 + rng.IntN(8)
	got, err := v.Streams(prefix, after, limit)
	if want := m.streams(prefix, after, limit, v.Position()); err != nil || !slices.Equal(got, want) {
		t.Fatalf("at %d: Streams(%q, %q, %d) = %v, %v, want %v", v.Position(), prefix, after, limit, got, err, want)
	}
}

func (m *model) checkStream(t reporter, v *View, rng *rand.Rand) {
	t.Helper()
	at := v.Position()
	name := pick(rng, streamWords)
	if rng.IntN(2) == 0 {
		name = "a-1"
	}
	of := m.stream(name, at)
	n := uint64(len(of))
	from := rng.Uint64N(n + 3)
	backward := rng.IntN(2) == 0
	var want []uint64
	switch {
	case backward && (from == 0 || from > n):
		want = slices.Clone(of)
	case backward:
		want = slices.Clone(of[:from])
	case from <= n:
		want = of[max(from, 1)-1:]
	}
	if backward {
		slices.Reverse(want)
	}
	compare(t, v.Stream(name, from, backward), want, backward, rng,
		fmt.Sprintf("at %d: Stream(%q, %d, %t)", at, name, from, backward))
}

func (m *model) checkSelect(t reporter, v *View, rng *rand.Rand, s *seen) {
	t.Helper()
	at := v.Position()
	f, after, before, backward := randomFilter(rng), rng.Uint64N(at+3), rng.Uint64N(at+3), rng.IntN(2) == 0
	if backward && rng.IntN(2) == 0 {
		after = 0
	}
	what := fmt.Sprintf("at %d: Select(%+v, %d, %d, %t)", at, f, after, before, backward)
	want := m.where(at, func(e *event.Event) bool {
		return e.Position > after && (!backward || before == 0 || e.Position < before) && f.Matches(e)
	})
	if backward {
		slices.Reverse(want)
	}
	it, exact, ok := v.Select(&f, after, before, backward)
	if !ok {
		s.unindexed++
		// A contradictory filter needs no index.
		if indexed(&f) && !contradicts(&f) {
			t.Fatalf("%s: no index, but there is one", what)
		}
		return
	}
	if exact {
		s.exact++
		compare(t, it, want, backward, rng, what)
		return
	}
	s.inexact++
	var got []uint64
	last := uint64(0)
	for p, ok := it.Next(); ok; p, ok = it.Next() {
		if last != 0 && (p <= last) != backward || p == last || p <= after || p > at {
			t.Fatalf("%s: %d comes after %d", what, p, last)
		}
		last = p
		if f.Matches(&m.events[p-1]) {
			got = append(got, p)
		}
	}
	it.Close()
	if it.Err() != nil || !slices.Equal(got, want) {
		t.Fatalf("%s = %d, %v, want %d", what, got, it.Err(), want)
	}
}

// compare reads an iterator to its end, with seeks on the way.
func compare(t reporter, it Iter, want []uint64, backward bool, rng *rand.Rand, what string) {
	t.Helper()
	defer it.Close()
	seeks := rng.IntN(3) == 0
	for i := 0; ; i++ {
		if seeks && rng.IntN(4) == 0 {
			p := rng.Uint64N(400)
			it.Seek(p)
			for i < len(want) && want[i] != p && want[i] < p != backward {
				i++
			}
		}
		got, ok := it.Next()
		if ok != (i < len(want)) || ok && got != want[i] {
			t.Fatalf("%s: item %d is %d, %t, %v; want %d", what, i, got, ok, it.Err(), want)
		}
		if !ok {
			break
		}
	}
	if err := it.Err(); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}
