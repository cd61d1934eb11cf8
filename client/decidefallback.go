package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"cairn/event"
)

// A basis (Page.Basis) shows that a read saw its events exactly as they were at one position, so that an append can
// require them to be unchanged since then.
//
// Before cluster version 9, reads return no basis. A decision then uses only complete, linearizable reads, and its append
// also expects the versions of the system streams that rewrite events. A failed condition on the selection can hold
// again only after a deletion, which changes one of those versions, so a delayed attempt cannot commit either.
//
// Nodes before release 0.6 do not report the versions. With them, a decision detects only appends.

// rewriting lists those system streams, in the order of headerSystemVersions.
var rewriting = [...]string{event.StreamErasures, event.StreamTypes, event.StreamDeletions}

// fallback replaces the basis of a model.
type fallback struct {
	rowExists bool
	system    []event.Condition // the versions of the rewriting streams; nil if they are unknown
}

// fallbackHeaders holds headerRewritten and headerSystemVersions of a response. They are empty if absent.
type fallbackHeaders struct{ rewritten, system string }

func fallbackHeadersOf(h http.Header) fallbackHeaders {
	return fallbackHeaders{h.Get(headerRewritten), h.Get(headerSystemVersions)}
}

// validate follows a read without a basis. It fetches the system versions, and then checks that nothing which they
// include has rewritten the selection since the read.
func (m *model) validate(ctx context.Context) error {
	h, err := m.probe(ctx, 0, true /* local */)
	if codeOf(err) == CodeForbidden && m.row.Projection != "" { // the token may read the row but not its stream
		return nil
	}
	if err != nil || h.system == "" {
		return err
	}
	for i, text := range strings.SplitN(h.system, ",", len(rewriting)) {
		version, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return fmt.Errorf("%s: %w", headerSystemVersions, err)
		}
		m.fallback.system = append(m.fallback.system, atVersion(rewriting[i], version))
	}
	for source := range m.sources() {
		if h, err = m.probe(ctx, source, false /* local */); err != nil {
			return err
		}
		if rewritten, _ := strconv.ParseUint(h.rewritten, 10, 64); rewritten > m.position {
			return errStale
		}
	}
	return nil
}

// sources returns the number of streams, plus one for a query.
func (m *model) sources() int {
	if m.query.IsZero() {
		return len(m.streams)
	}
	return len(m.streams) + 1
}

// probe returns the headers of a minimal read of one source.
func (m *model) probe(ctx context.Context, source int, local bool) (fallbackHeaders, error) {
	o := ReadOptions{Limit: 1, Raw: true, Local: local, MinPosition: m.position, Log: m.log}
	if source == len(m.streams) {
		o.After = m.position
		p, err := m.c.Query(ctx, m.query, o)
		return p.fallback, err
	}
	p, err := emptyIfMissing(m.c.ReadStream(ctx, m.streams[source].Stream, o))
	return p.fallback, err
}

func (m *model) fallbackConditions() (list []event.Condition) {
	var names []string
	for _, s := range m.streams {
		list = append(list, atVersion(s.Stream, s.Version))
		names = append(names, s.Stream)
	}
	if m.row.Projection != "" || m.sources()+len(m.fallback.system) > event.MaxConditions {
		list = []event.Condition{{Kind: event.NoMatch, Query: event.Query{Streams: names}, After: m.position}}
	}
	if m.fallback.rowExists {
		list = append(list, event.Condition{Kind: event.StreamExists, Stream: m.row.Key})
	}
	if !m.query.IsZero() {
		list = append(list, event.Condition{Kind: event.NoMatch, Query: m.query, After: m.position})
	}
	return append(list, m.fallback.system...)
}
