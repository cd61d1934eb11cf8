package client

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"sync"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
)

const (
	// pageSize is how many events an iteration asks for at first.
	pageSize = 1000
	// largePage is how many it asks for from the second page on. Each page costs a node, besides its
	// events, as much as a thousand of them.
	largePage = 4000
)

// pageLimit returns how many items to ask for if limit items are wanted; 0 or less = all.
func pageLimit(limit, most int) int {
	if limit <= 0 {
		return most
	}
	return min(limit, most)
}

// eachPage yields the items of all pages that next returns, at most limit items; 0 or less = all.
// next also returns whether there are more pages.
func eachPage[T any](limit int, yield func(T, error) bool, next func() (items []T, more bool, err error)) {
	for more := true; more; {
		var items []T
		var err error
		if items, more, err = next(); err != nil {
			var none T
			yield(none, err)
			return
		}
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
			if limit--; limit == 0 {
				return
			}
		}
	}
}

// eachLinked yields the items of the page that r asks for, and of all pages after it. of returns the items
// of a page and its link to the next.
func eachLinked[P, T any](ctx context.Context, c *Client, r *call, limit int, yield func(T, error) bool, of func(*P) ([]T, string)) {
	eachPage(limit, yield, func() ([]T, bool, error) {
		var page P
		a, err := c.do(ctx, r)
		if err == nil {
			err = a.decode(&page)
		}
		if err != nil {
			return nil, false, err
		}
		items, next := of(&page)
		r.target, r.log, r.position = localTarget(a.node, next), a.header.Get(headerLog), a.position()
		return items, next != "", nil
	})
}

// iterate yields the events of all pages. A caller that needs a second page probably reads on. So
// the pages are larger from then on, and the next one is fetched while the caller uses the last.
func (c *Client) iterate(ctx context.Context, o ReadOptions, first func(*ReadOptions) (*call, error)) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		o, left := o, o.Limit // left 0 or less = no limit
		o.Limit = pageLimit(left, pageSize)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		r, err := first(&o)
		ask := func() (*response, error) { return c.do(ctx, r) }
		get := ask
		var events []event.Event // of the last page; the next page reuses their memory
		var spare []byte         // memory for the next response
		for second := false; err == nil; second = true {
			var a *response
			if a, err = get(); err != nil {
				break
			}
			asked, p := r, a.outline(r)
			fetchAhead := second && p.Next != "" && (left <= 0 || left > largePage)
			if fetchAhead {
				r, spare = p.nextLarge(left-largePage, spare), nil
				get = sync.OnceValues(ask)
				go get() // the call above waits for it, or cancel ends it
			}
			if p, err = a.page(asked, events); err != nil {
				break
			}
			events, spare = p.Events, a.body // the events have copies of all they need
			if p.Next == "" {
				a.release()
			}
			for i := range events {
				if !yield(events[i], nil) {
					return
				}
				if left--; left == 0 {
					return
				}
			}
			if p.Next == "" {
				return
			}
			if !fetchAhead {
				r, spare = p.nextLarge(left, spare), nil
				get = ask
			}
		}
		yield(event.Event{}, err)
	}
}

// next returns the request for the next page.
func (p *Page) next() *call {
	r := *p.request
	r.target, r.log, r.position, r.shares = p.Next, p.Log, p.Position, false
	return &r
}

// nextLarge is next with a large page, but not more than the number of events wanted; 0 or less =
// all. The response may use the memory of buffer.
func (p *Page) nextLarge(wanted int, buffer []byte) *call {
	r := p.next()
	r.buffer = buffer
	if u, err := url.Parse(r.target); err == nil {
		q := u.Query()
		q.Set("limit", strconv.Itoa(pageLimit(wanted, largePage)))
		u.RawQuery = q.Encode()
		r.target = u.String()
	}
	return r
}

// pageMemory is memory for the response with a page. It is reused once the page is decoded.
type pageMemory []byte

// maxPageMemory is the most bytes that are kept for the next response.
const maxPageMemory = 1 << 20

var pageMemories = sync.Pool{New: func() any { return new(pageMemory) }}

func newPageMemory() *pageMemory { return pageMemories.Get().(*pageMemory) }

// release gives the memory of the body back, which must not be used any more.
func (a *response) release() {
	if a.memory != nil && cap(a.body) <= maxPageMemory {
		*a.memory = a.body
		pageMemories.Put(a.memory)
	}
	a.body, a.memory = nil, nil
}

// pageForm is what a page has besides its events.
type pageForm struct {
	Events  []jsontext.Value `json:"events"`
	Version uint64           `json:"version"`
	Next    string           `json:"next"`
	Head    uint64           `json:"head"`
}

const pageBegin = `{"events":[`

// outline returns what is known of the page in a response to r before the page is decoded. Next may
// be missing.
func (a *response) outline(r *call) Page {
	return Page{Next: localTarget(a.node, nextOf(a.body)), Position: a.position(), Log: a.header.Get(headerLog), node: a.node, request: r}
}

// page decodes the page in a response to r. Its events use the memory of buffer as far as it goes.
func (a *response) page(r *call, buffer []event.Event) (Page, error) {
	form, events, ok := decodeUsualPage(a.body, buffer)
	if !ok {
		var err error
		if form, events, err = decodePage(a.node, a.body); err != nil {
			return Page{}, err
		}
	}
	p := a.outline(r)
	p.Events, p.Version, p.Next, p.Head = events, form.Version, localTarget(a.node, form.Next), form.Head
	return p, nil
}

// decodePage decodes a page in any JSON form, and says what is wrong with it.
func decodePage(node string, b []byte) (pageForm, []event.Event, error) {
	var form pageForm
	if err := json.Unmarshal(b, &form); err != nil {
		return form, nil, fmt.Errorf("response of %s: %w", node, err)
	}
	events := make([]event.Event, len(form.Events))
	for i, b := range form.Events {
		var err error
		if events[i], err = event.DecodeEvent(b); err != nil {
			return form, nil, fmt.Errorf("response of %s, event %d: %w", node, i, err)
		}
	}
	return form, events, nil
}

// decodeUsualPage decodes a page in exactly the form in which nodes write it, in a fraction of the
// time. Events in another form make it slower.
func decodeUsualPage(b []byte, buffer []event.Event) (form pageForm, events []event.Event, ok bool) {
	p := eventParser{parser: parser{rest: b}}
	p.literal(pageBegin)
	if events = buffer[:0]; events == nil {
		events = make([]event.Event, 0, min(bytes.Count(b, []byte(`Z","id":"`)), largePage)) // a guess
	}
	for more := !p.optional("]"); more && !p.failed; more = p.optional(",") {
		events = append(events, event.Event{})
		e, at := &events[len(events)-1], p.rest
		if p.event(e); p.failed {
			p.rest = at
			p.anyEvent(e)
		}
	}
	if len(events) > 0 {
		p.literal("]")
	}
	if end := p.parser; end.optional(`,"version":`) { // how the last page of a stream ends
		version := end.number()
		if end.literal("}"); !end.failed && (len(end.rest) == 0 || string(end.rest) == "\n") {
			return pageForm{Version: version}, events, true
		}
	}
	ok = !p.failed && json.Unmarshal(append([]byte(pageBegin+"]"), p.rest...), &form) == nil
	return form, events, ok
}

// nextOf returns the address of the next page if it is at the end of the page, where nodes write it.
// Valid JSON with this end can't mean anything else, so the rest of the page need not be read.
func nextOf(page []byte) string {
	page, ended := bytes.CutSuffix(bytes.TrimSuffix(page, []byte("\n")), []byte(`"}`))
	at := bytes.LastIndexByte(page, '"') + 1
	if !ended || !bytes.HasSuffix(page[:at], []byte(`,"next":"`)) || bytes.IndexByte(page[at:], '\\') >= 0 {
		return ""
	}
	return string(page[at:])
}
