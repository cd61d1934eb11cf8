package event

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestNames_ValidationErrors(t *testing.T) {
	var tags []string
	for i := range MaxTags + 1 {
		tags = append(tags, fmt.Sprint("t", i))
	}
	for _, c := range []struct {
		names Names
		want  []string // the prefix of each error
	}{
		{Names{}, nil},
		{Names{Category: ".", StreamPrefix: ".", Streams: []string{".-1"}, Types: []string{"*"}, Tags: tags[1:]}, nil},
		{Names{Category: "bank-account", Streams: []string{"bank-account-7"}}, []string{`category: "bank-account" can never match: a category is ` +
			`the part before the first '-' of the streams' names, such as bank. For streams such as "bank-account-7", use the stream prefix "bank-account-" instead`}},
		{Names{Category: "a\n", StreamPrefix: strings.Repeat("a", MaxStream+1)}, []string{"category: must not contain control", "stream_prefix: 513 is over"}},
		{Names{Category: "order", StreamPrefix: "orders"}, []string{`stream_prefix: "orders" can never match`}},
		{Names{Category: "a", StreamPrefix: "a-1", Streams: []string{"a-10", "b-1", "a-2", ".."}}, []string{`streams[1]: "b-1" can never`, `streams[2]: "a-2" can never`, "streams[3]: must not"}},
		{Names{Types: []string{"A", "B\t"}, Tags: []string{""}}, []string{"types[1]: must not contain control", "tags[0]: must not be empty"}},
		{Names{Tags: tags}, []string{"tags: can never match"}},
		{Names{Tags: append(tags[1:], tags[1])}, nil},
	} {
		got := c.names.Faults()
		if len(got) != len(c.want) {
			t.Errorf("%+v: got %v, want %q", c.names, got, c.want)
			continue
		}
		for i, err := range got {
			if !strings.HasPrefix(err.Error(), c.want[i]) {
				t.Errorf("%+v: got %v, want %s", c.names, err, c.want[i])
			}
		}
	}
}

// A filter is rejected if and only if no stream name can match it.
func TestFilter_CheckNames(t *testing.T) {
	streams := []string{""}
	for i := 0; len(streams[i]) < 4; i++ {
		streams = append(streams, streams[i]+"a", streams[i]+"b", streams[i]+"-")
	}
	name := rapid.OneOf(rapid.Just(""), rapid.StringMatching(`[ab-]{1,3}`))
	rapid.Check(t, func(t *rapid.T) {
		f := Filter{Category: name.Draw(t, "category"), StreamPrefix: name.Draw(t, "prefix"), Stream: name.Draw(t, "stream")}
		matches := false
		for _, stream := range streams[1:] {
			matches = matches || f.Matches(&Event{Stream: stream})
		}
		if err := f.CheckNames(); matches != (err == nil) {
			t.Fatalf("%+v: got %v, and whether a stream matches is %v", f, err, matches)
		}
	})
}

func TestQuery_NeverMatches(t *testing.T) {
	many := QueryItem{}
	for i := range MaxTags + 1 {
		many.Tags = append(many.Tags, fmt.Sprint("t", i))
	}
	for _, q := range []Query{{Category: "a-b"}, {Category: "a", Streams: []string{"b-1", "c"}}, {Items: []QueryItem{{}, many}}} {
		if err := q.Check(); !errors.As(err, new(*InvalidError)) {
			t.Errorf("%+v: got %v, want an InvalidError", q, err)
		}
	}
}
