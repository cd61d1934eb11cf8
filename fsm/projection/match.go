package projection

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"cairn/event"
	"cairn/internal/pattern"
)

// Match is an event filter. An event must satisfy every field that is set. System events never match.
type Match struct {
	Category     string   `json:"category,omitzero"`
	StreamPrefix string   `json:"stream_prefix,omitzero"`
	Streams      []string `json:"streams,omitzero"` // the event must be in one of these streams
	Tags         []string `json:"tags,omitzero"`    // the event must have all of these tags
	Types        []string `json:"types,omitzero"`   // the event must have one of these types
	Within       []string `json:"within,omitzero"`  // the stream must match one of these patterns; since event.ClusterVersionWithin
}

func (m *Match) member(name string, dec *event.Decoder) error {
	switch name {
	case "streams":
		return texts(dec, &m.Streams)
	case "stream_prefix":
		return dec.Text(&m.StreamPrefix)
	case "category":
		return dec.Text(&m.Category)
	case "types":
		return texts(dec, &m.Types)
	case "tags":
		return texts(dec, &m.Tags)
	case "within":
		return texts(dec, &m.Within)
	}
	return event.ErrUnknownMember
}

// normalize validates m and sorts its lists, so that equal filters have the same encoding.
func (m *Match) normalize() error {
	lists := []struct {
		name     string
		texts    *[]string
		maxBytes int
	}{
		{"streams", &m.Streams, event.MaxStream},
		{"types", &m.Types, event.MaxType},
		{"tags", &m.Tags, event.MaxTag},
		{"within", &m.Within, event.MaxStream},
	}

	for _, list := range lists {
		path := "match." + list.name
		if *list.texts != nil && len(*list.texts) == 0 {
			return wrong(path, "is empty: leave it out to match all")
		}
		if len(*list.texts) > maxMatch {
			return wrong(path, "has %d elements, the limit is %d", len(*list.texts), maxMatch)
		}
		for i, s := range *list.texts {
			if s == "" || len(s) > list.maxBytes || !utf8.ValidString(s) {
				return wrong(fmt.Sprintf("%s[%d]", path, i), "must have 1 to %d bytes of UTF-8", list.maxBytes)
			}
		}
		slices.Sort(*list.texts)
		*list.texts = slices.Compact(*list.texts)
	}

	for i, s := range m.Streams {
		if event.IsSystem(s) {
			return wrong(fmt.Sprintf("match.streams[%d]", i), "%q is a system stream, whose events can't be projected", s)
		}
	}

	for i, p := range m.Within {
		if event.IsSystem(p) || strings.Contains(strings.TrimSuffix(p, "*"), "*") {
			return wrong(fmt.Sprintf("match.within[%d]", i), "must be a stream name, or a stream prefix followed by '*'. It can't begin with '$'")
		}
	}
	if event.IsSystem(m.StreamPrefix) || event.IsSystem(m.Category) {
		return wrong("match", "names a stream that begins with '$': events of system streams can't be projected")
	}
	return nil
}

func (m *Match) mayMatchType(typ string) bool {
	if len(m.Types) == 0 {
		return true
	}
	_, ok := slices.BinarySearch(m.Types, typ)
	return ok
}

// ParseMatch reads a Match.
func ParseMatch(b []byte) (m Match, err error) {
	if err := event.DecodeObject(b, m.member); err != nil {
		return m, DefinitionError("match", err)
	}
	return m, m.normalize()
}

// Filter returns a filter that selects all events that match, and possibly others.
func (m *Match) Filter() event.Filter {
	f := event.Filter{Category: m.Category, StreamPrefix: m.StreamPrefix}
	if len(m.Streams) == 1 {
		f.Stream = m.Streams[0]
	}
	if len(m.Types) > 0 || len(m.Tags) > 0 {
		f.Query.Items = []event.QueryItem{{Types: m.Types, Tags: m.Tags}}
	}
	return f
}

// Reach returns patterns that cover the streams of all events that can match. It is never nil.
func (m *Match) Reach() []string {
	reach := []string{m.StreamPrefix + "*"}
	if m.Category != "" {
		reach = pattern.Both(reach, []string{m.Category + "-*"})
	}
	for _, list := range [][]string{m.Streams, m.Within} {
		if len(list) > 0 {
			reach = pattern.Both(reach, list)
		}
	}
	return reach
}

// NamesStreams reports whether m restricts which streams can match.
func (m *Match) NamesStreams() bool {
	return m.Category != "" || m.StreamPrefix != "" || len(m.Streams)+len(m.Within) > 0
}

// Matches reports whether m selects an event.
func (m *Match) Matches(e *event.Event) bool {
	if event.IsSystem(e.Stream) || !m.mayMatchType(e.Type) {
		return false
	}
	if m.Category != "" && m.Category != event.Category(e.Stream) {
		return false
	}
	if !strings.HasPrefix(e.Stream, m.StreamPrefix) {
		return false
	}
	if len(m.Streams) > 0 {
		if _, ok := slices.BinarySearch(m.Streams, e.Stream); !ok {
			return false
		}
	}
	if m.Within != nil && !pattern.AnyCovers(m.Within, e.Stream) {
		return false
	}

	for _, tag := range m.Tags {
		if !slices.Contains(e.Tags, tag) {
			return false
		}
	}
	return true
}
