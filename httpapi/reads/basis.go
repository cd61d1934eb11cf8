package reads

import (
	"cmp"
	"slices"

	"cairn/event"
	"cairn/httpapi/request"
)

// basisOf returns the selection whose validity a response reports, with the "basis" parameter as its After. It returns
// nil unless the response is a JSON page of events that an append condition can select.
func basisOf(p *request.Params, from *selection, as request.Format) *event.Condition {
	inQuery := !slices.ContainsFunc(beyondQueries, p.Has)
	if as != request.AsPage || !inQuery {
		if p.Has("basis") {
			p.Fault("basis", "applies only to JSON pages that select events by stream, category, type or tag")
		}
		return nil
	}
	q := from.filter.Query
	q.Category = cmp.Or(q.Category, from.filter.Category)
	return &event.Condition{Kind: event.UnchangedSince, Stream: from.stream, Query: q, After: p.Position("basis", 1).N}
}

// beyondQueries lists the filter parameters that a query cannot express.
var beyondQueries = append([]string{"stream_prefix", "from_time", "to_time", "text", "row"}, attributeParams...)
