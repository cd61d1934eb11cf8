package reads

import (
	"net/http"
	"strconv"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

const (
	defaultParts = 60
	maxParts     = 1000
	maxNames     = 1000
)

// readCounts handles GET /v1/counts.
func (s *Service) readCounts(x *request.Exchange) error {
	p := x.Params()
	options := p.ReadOptions()
	parts := int(p.Number("parts", defaultParts, 1, maxParts))
	filter := chosen(x, filterOf(p), p.Choice("system", "true", "false") == "true")
	at, err := x.AwaitRead(p)
	if err != nil {
		return err
	}

	if err := x.CheckFilter(&filter); err != nil {
		return err
	}
	ctx := x.Within(options.Timeout)
	converter, err := s.Converter(ctx, options)
	if err != nil {
		return err
	}
	filter.Query = converter.Widen(filter.Query)
	var counts []fsm.Count
	var until int64
	err = s.Turns.Run(ctx, func() (err error) {
		v := s.Reads.View(at)
		defer v.Close()
		counts, until, err = v.Counts(ctx, filter, parts)
		return err
	}, func() error { return nil })
	if err != nil && x.Request.Context().Err() == nil && ctx.Err() != nil {
		return ctx.Err() // the client is still connected, so report a timeout instead of a disconnect
	}
	if err != nil {
		return err
	}
	return x.Answer(http.StatusOK, encodeCounts(counts, until))
}

// encodeCounts returns the response body of GET /v1/counts.
func encodeCounts(counts []fsm.Count, until int64) []byte {
	body := []byte(`{"parts":[`)
	total := uint64(0)
	for i, c := range counts {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(append(body, `{"time":"`...), event.FormatTime(c.From)...)
		body = strconv.AppendUint(append(body, `","after":`...), c.After, 10)
		body = append(strconv.AppendUint(append(body, `,"events":`...), c.Events, 10), '}')
		total += c.Events
	}
	body = append(body, ']')
	if until > 0 {
		body = append(append(append(body, `,"until":"`...), event.FormatTime(until)...), '"')
	}
	body = strconv.AppendUint(append(body, `,"events":`...), total, 10)
	return append(body, '}')
}

// listNames handles GET /v1/names. It lists only the categories that the caller may read.
func (s *Service) listNames(x *request.Exchange) error {
	p := x.Params()
	options := p.ReadOptions()
	kind := fsm.Names[p.Text("kind")]
	limit := int(p.Number("limit", request.DefaultLimit, 1, maxNames))
	if kind == nil {
		p.Fault("kind", "must be type, tag or category")
	}

	largest := p.Choice("order", "name", "events") == "events"
	if largest && (p.Has("after") || p.Has("prefix")) {
		p.Fault("order", "events cannot be combined with after or prefix")
	}
	at, err := x.AwaitRead(p)
	if err != nil {
		return err
	}

	ctx := x.Within(options.Timeout)
	query := fsm.NamesQuery{
		Among: []access.Names{{}}, May: func(string) bool { return true }, Prefix: p.Text("prefix"), After: p.Text("after"), Limit: limit,
	}
	if p.Text("kind") == "category" {
		query.Among = x.Caller.Categories()
		query.May = x.Caller.MayReadCategory
	}

	page, err := func() (page fsm.NamesPage, err error) {
		v := s.Reads.View(at)
		defer v.Close()
		if largest {
			page.Names, err = kind.Largest(ctx, v, query)
			return page, err
		}
		return kind.List(ctx, v, &query)
	}()
	if err != nil {
		return err
	}

	isEmpty := query.After == "" && page.Next == "" && len(page.Names) == 0
	if isEmpty {
		x.WarnOfPrefix(query.Prefix)
	}
	answer := struct {
		Names []api.Name `json:"names"`
		Next  string     `json:"next,omitzero"`
	}{Names: []api.Name{}}
	if page.Next != "" {
		answer.Next = nextURL(x, p, at, at, parameter{"after", page.Next})
	}

	for _, n := range page.Names {
		answer.Names = append(answer.Names, api.Name{Name: n.Text, Events: n.Events, Position: n.Last})
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

// mayListNames allows any caller with a read permission to list categories. Listing types or tags requires permission
// to read all streams, because those lists cover the whole log.
func mayListNames(x *request.Exchange) error {
	if x.Request.URL.Query().Get("kind") == "category" {
		return request.MayReadSomething(x)
	}
	return request.MayReadAll(x)
}
