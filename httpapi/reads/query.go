package reads

import (
	"cmp"
	"errors"
	"slices"

	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
	"cairn/internal/eventtype"
)

// query handles POST /v1/query.
func (s *Service) query(x *request.Exchange) error {
	p := x.Params()
	p.ReadOptions()
	if p.Err != nil {
		return p.Err
	}
	asked, err := readQuestion(x)
	if err != nil {
		return err
	}
	if err := x.Access.MayQuery(&asked.query, "read *"); err != nil && !worksFor(x, &asked.query) {
		return err
	}
	// The "after" in a next-page URL overrides the body, which the client resends unchanged.
	after := p.Position("after", 0)
	if !p.Has("after") {
		after = request.Position{N: asked.after.N, Log: cmp.Or(asked.after.Log, p.Log)}
		p.Positions = append(p.Positions, after)
	}
	p.Add("order", asked.order)
	return s.events(x, p, selection{filter: event.Filter{Query: asked.query}, after: after, limit: asked.limit})
}

// mayQuerySomething allows callers with any read or work permission. The handler then checks the query itself.
func mayQuerySomething(x *request.Exchange) error {
	if len(x.Caller.Rights.Work) > 0 {
		return nil
	}
	return request.MayReadSomething(x)
}

// worksFor reports whether every event type in q is delivered by a consumer group that the caller may lease from. Such
// queries are allowed because a resuming workflow must read its earlier events.
func worksFor(x *request.Exchange, q *event.Query) bool {
	var types []string
	for _, g := range x.Node.Reads.Groups().All() {
		m := &g.Match
		matchesOnlyByType := !m.NamesStreams() && len(m.Tags) == 0
		if matchesOnlyByType && x.Caller.MayWork(g.Name) {
			types = append(types, m.Types...)
		}
	}
	registry := x.Node.Reads.Catalog().Types()
	delivered := eventtype.NewSet(registry, types...)
	return !slices.ContainsFunc(q.Items, func(item event.QueryItem) bool {
		return len(item.Types) == 0 || slices.ContainsFunc(item.Types, func(typ string) bool { return !delivered.Has(registry.Identity(typ)) })
	})
}

// readQuestion reads and decodes the body of POST /v1/query.
func readQuestion(x *request.Exchange) (question, error) {
	body, err := x.Body.ReadJSON(request.MaxBody)
	if err != nil {
		return question{}, err
	}
	defer body.Release()
	return decodeQuestion(body.B)
}

// question is the body of POST /v1/query.
type question struct {
	query event.Query
	after request.Position
	limit uint64
	order string
}

func decodeQuestion(body []byte) (question, error) {
	var q question
	hasQuery := false
	err := event.DecodeObject(body, func(name string, d *event.Decoder) (err error) {
		switch name {
		case "query":
			hasQuery = true
			q.query, err = appendjson.DecodeQuery(d)
			return err
		case "after":
			return d.Place(&q.after.N, &q.after.Log)
		case "limit":
			if err := d.Uint64(&q.limit); err != nil {
				return err
			}
			if q.limit == 0 {
				return errors.New("must be a whole number, 1 or more")
			}
			return nil
		case "order":
			return d.Text(&q.order)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return q, request.RequestError(err)
	}
	if !hasQuery {
		return q, request.RequestError(&event.InvalidError{Field: "query", Reason: "is missing"})
	}
	if err := q.query.Check(); err != nil {
		return q, request.RequestError(err)
	}
	if len(q.query.Items) == 0 { // an empty query matches all non-system events, as it does in an append condition
		q.query.Items = []event.QueryItem{{}}
	}
	return q, nil
}

// filterOf reads the parameters that select events.
func filterOf(p *request.Params) event.Filter {
	f := event.Filter{
		Category: p.Text("category"), StreamPrefix: p.Text("stream_prefix"),
		FromTime: p.Moment("from_time"), ToTime: p.Moment("to_time"),
	}
	for i, text := range f.Attributes() {
		*text = p.Bounded(event.Attributes[i].Name, event.MaxID)
	}
	for _, name := range append([]string{"category"}, attributeParams...) {
		if p.Has(name) && p.Text(name) == "" { // an empty value would silently select the whole log
			p.Fault(name, "must not be empty")
		}
	}
	if err := (event.Names{Category: f.Category, StreamPrefix: f.StreamPrefix}).Check(); err != nil {
		p.Err = cmp.Or(p.Err, error(request.RequestError(err)))
	}

	item := event.QueryItem{Types: p.Values["type"], Tags: p.Values["tag"]}
	if len(item.Types)+len(item.Tags) > 0 {
		f.Query.Items = []event.QueryItem{item}
		if event.IsSystem(f.Category) || event.IsSystem(f.StreamPrefix) {
			p.Fault("type", "and tag never match events of system streams: read such a stream without them")
		}
		if n := len(item.Types) + len(item.Tags); n >= event.MaxQueryTerms { // the query item itself also counts towards the limit
			p.Err = cmp.Or(p.Err, error(request.OverLimit("type and tag", n, event.MaxQueryTerms-1, "parameters")))
		}
		for _, param := range [...]struct {
			name string
			item event.QueryItem
		}{{"type", event.QueryItem{Types: item.Types}}, {"tag", event.QueryItem{Tags: item.Tags}}} {
			if err := (event.Query{Items: []event.QueryItem{param.item}}).Check(); err != nil {
				p.Err = cmp.Or(p.Err, request.NamedError(param.name, err))
			}
		}
	}
	return f
}

var attributeParams = func() (names []string) {
	for _, a := range event.Attributes {
		names = append(names, a.Name)
	}
	return names
}()
