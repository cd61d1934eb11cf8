package reads

import (
	"cmp"
	"net/url"
	"slices"

	"cairn/event"
	"cairn/httpapi/form"
	"cairn/httpapi/request"
)

// basisOf returns the selection whose validity a response reports, with the "basis" parameter as its After. It returns
// nil unless the response is a page of events that an append condition can select.
func basisOf(p *request.Params, from *selection, as request.Format) *event.Condition {
	q := from.filter.Query
	q.Category = cmp.Or(q.Category, from.filter.Category)
	withSystemEvents := from.stream == "" && (q.IsZero() || event.IsSystem(q.Category))
	inQuery := !withSystemEvents && !slices.ContainsFunc(beyondQueries, p.Has)
	if as != request.AsPage || !inQuery {
		if p.Has("basis") {
			p.Fault("basis", "applies only to JSON pages of whole events that are selected by stream, category, type or tag")
		}
		return nil
	}
	return &event.Condition{Kind: event.UnchangedSince, Stream: from.stream, Query: q, After: p.Position("basis", 1).N}
}

// validate checks the selection of a page that has been read. It passes what it has checked on to the next page, so that
// a long read does not check the same removals again for every page.
func (l *listing) validate() (form.Validity, error) {
	if l.basis == nil {
		return form.Validity{}, nil
	}
	since := l.basis.After
	validity, err := l.x.Validity(l.basis, l.span.at)
	if l.basis.After > since {
		if l.params.Values == nil {
			l.params.Values = url.Values{}
		}
		l.params.Values["basis"] = []string{l.x.Basis(l.basis.After)}
	}
	return validity, err
}

// beyondQueries lists the parameters with which a page shows less than a query selects.
var beyondQueries = append([]string{"stream_prefix", "from_time", "to_time", "text", "row", "preview"}, attributeParams...)
