package reads

import (
	"cmp"
	"slices"

	"cairn/event"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// basisOf returns the selection whose validity a response reports, with the "basis" parameter as its After. It returns
// nil unless the response is a page of events that an append condition can select.
func basisOf(p *request.Params, from *selection, enc encoder) *event.Condition {
	q := from.filter.Query
	q.Category = cmp.Or(q.Category, from.filter.Category)
	withSystemEvents := from.stream == "" && (q.IsZero() || event.IsSystem(q.Category))
	inQuery := !withSystemEvents && !slices.ContainsFunc(beyondQueries, p.Has)
	if !enc.hasEnvelope() || !inQuery {
		if p.Has("basis") {
			p.Fault("basis", "applies only to JSON pages of whole events that are selected by stream, category, type or tag")
		}
		return nil
	}
	return &event.Condition{Kind: event.UnchangedSince, Stream: from.stream, Query: q, After: p.Position("basis", 1).N}
}

// pageBasis is the selection of a read. Its After is the position up to which removals have been checked.
type pageBasis struct {
	event.Condition
	advanced bool // validate has raised After, so the URL of the next page must carry it
}

// basisAt returns the initial basis for a read as of position at. r.basis must not be nil.
func (r *listRequest) basisAt(at uint64) pageBasis {
	b := pageBasis{Condition: *r.basis}
	b.After = cmp.Or(b.After, at)
	if !r.isNextPage() { // only validate vouches for a later basis
		b.After = min(b.After, at)
	}
	return b
}

// validate checks the selection of a page that has been read. It passes what it has checked on to the next page, so that
// a long read does not check the same removals again for every page.
func (l *listing) validate() (apischema.Validity, error) {
	if l.req.basis == nil {
		return apischema.Validity{}, nil
	}
	since := l.basis.After
	validity, err := l.x.Validity(&l.basis.Condition, l.span.at)
	if l.basis.After > since {
		l.basis.advanced = true
	}
	return validity, err
}

// beyondQueries lists the parameters with which a page shows less than a query selects.
var beyondQueries = append([]string{"stream_prefix", "from_time", "to_time", "text", "row", "preview"}, attributeParams...)
