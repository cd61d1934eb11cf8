package client

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
	"cairn/event/frames"
)

const (
	// pageSize is the number of events that an iterator requests for its first page.
	pageSize = 1000
	// largePage is the page size from the second page on. A node's fixed cost per page is about that of serving a
	// thousand events.
	largePage = 4000
)

// pageLimit returns the page size to request for limit items, capped at most. A limit of zero or less means all items.
func pageLimit(limit, most int) int {
	if limit <= 0 {
		return most
	}
	return min(limit, most)
}

// eachPage yields the items of successive pages until next reports that there are no more. If limit is positive, it
// stops after that many items.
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
			limit--
			if limit == 0 {
				return
			}
		}
	}
}

// eachLinked yields the items of the page that r requests and of all subsequent pages. The function of extracts a
// page's items and its next link.
func eachLinked[P, T any](ctx context.Context, c *Client, r *call, limit int, yield func(T, error) bool, of func(*P) ([]T, string)) {
	eachPage(limit, yield, func() ([]T, bool, error) {
		var page P
		a, err := c.fetchInto(ctx, r, &page)
		if err != nil {
			return nil, false, err
		}
		items, next := of(&page)
		r.target = localTarget(a.node, next)
		r.log = a.header.Get(headerLog)
		r.position = a.position()
		r.defaultConsistency = false
		return items, next != "", nil
	})
}

// iterate yields the events of all pages. A caller that needs a second page is likely to keep reading. From then on,
// iterate streams the pages if it can. Otherwise it requests larger pages, and prefetches one while the caller
// consumes another.
func (c *Client) iterate(ctx context.Context, o ReadOptions, first func(*ReadOptions) (*call, error)) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		o, left := o, o.Limit // left <= 0 means no limit
		o.Limit = pageLimit(left, pageSize)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		r, err := first(&o)
		var open *pageStream
		ask := func() (*response, error) {
			if open != nil {
				if a, err := open.next(r.buffer); err == nil && ctx.Err() == nil {
					return a, nil
				}
			}
			return c.do(ctx, r)
		}
		get := ask
		memory := eventMemories.Get().(*[]event.Event)
		events := *memory // events of the current page; the next page reuses the slice
		defer func() { releaseEvents(memory, events) }()
		var spare []byte // buffer for the next response
		for prefetches := false; err == nil; {
			var a *response
			if a, err = get(); err != nil {
				break
			}
			open = a.more
			asked := r
			p := a.outline(r)
			received := time.Now()
			fetchAhead := prefetches && p.Next != "" && (left <= 0 || left > largePage)
			if fetchAhead {
				r, spare = p.nextLarge(left-largePage, spare), nil
				get = sync.OnceValues(ask)
				go get() // the next iteration waits for the result, or cancel aborts it
			}
			clear(events)
			if p, err = a.page(asked, events); err != nil {
				break
			}
			if p.Stale { // a streamed page has no header with the position of the erasure or deletion
				c.unplaced.add()
			}
			if p.Stale && o.Basis != "" {
				err = staleProblem("after the basis; read again without it")
				break
			}
			events, spare = p.Events, a.body // decoded events do not reference the body, so it can be reused
			if p.Next == "" || left > 0 && left <= len(events) {
				a.release()
				open.finish()
			}
			for i := range events {
				if !yield(events[i], nil) {
					return
				}
				left--
				if left == 0 {
					return
				}
			}
			prefetches = a.header.Get("Content-Type") != frames.MediaType || !c.allowsLongRequests() || time.Since(received) >= c.fastPage
			switch {
			case p.Next == "":
				return
			case fetchAhead: // the next page is on its way
			case !prefetches:
				r = p.nextPages(left, spare)
				spare = nil
				get = ask
			default:
				if open != nil {
					open.w.end()
				}
				r = p.nextLarge(left, spare)
				spare = nil
				get = ask
				open = nil
			}
		}
		yield(event.Event{}, err)
	}
}

// eventMemories pools the slices into which iterators decode their pages.
var eventMemories = sync.Pool{New: func() any { return new([]event.Event) }}

func releaseEvents(memory *[]event.Event, events []event.Event) {
	clear(events)
	*memory = events[:0]
	eventMemories.Put(memory)
}

// next returns the request for the next page.
func (p *Page) next() *call {
	r := *p.request
	r.target = p.Next
	r.log = p.Log
	r.position = p.Position
	r.shares = false
	r.defaultConsistency = false
	r.pages = 1
	return &r
}

// nextLarge is like next, but requests largePage events, or wanted if that is positive and smaller. The response may be
// read into buffer.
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

// pageMemory is a pooled buffer for a response body. It is reused once the page has been decoded.
type pageMemory []byte

// maxPageMemory is the capacity in bytes above which a buffer is not returned to the pool.
const maxPageMemory = 1 << 20

var pageMemories = sync.Pool{New: func() any { return new(pageMemory) }}

func newPageMemory() *pageMemory { return pageMemories.Get().(*pageMemory) }

// release returns the body's buffer to the pool. The body must not be used afterwards.
func (a *response) release() {
	if a.memory != nil && cap(a.body) <= maxPageMemory {
		*a.memory = a.body
		pageMemories.Put(a.memory)
	}
	a.body, a.memory = nil, nil
}

// pageForm is the JSON encoding of a page, with the events left undecoded.
type pageForm struct {
	Events  []jsontext.Value `json:"events"`
	Version uint64           `json:"version"`
	Next    string           `json:"next"`
	Head    uint64           `json:"head"`
	Basis   string           `json:"basis"`
	Stale   bool             `json:"stale"`
}

const pageBegin = `{"events":[`

// outline returns the page metadata that is available without decoding the events. Next may be empty even if there is a
// next page.
func (a *response) outline(r *call) Page {
	return Page{Next: localTarget(a.node, nextOf(a.body)), Position: a.position(), Log: a.header.Get(headerLog), node: a.node, request: r}
}

// page decodes the response to r as a page. It reuses buffer for the events if it is large enough.
func (a *response) page(r *call, buffer []event.Event) (Page, error) {
	framed, document, err := frames.Decode(buffer[:0], a.body)
	if err != nil {
		return Page{}, fmt.Errorf("response of %s, %w", a.node, err)
	}
	form, events, ok := decodeUsualPage(document, buffer)
	if !ok {
		if form, events, err = decodePage(a.node, document); err != nil {
			return Page{}, err
		}
	}
	if len(framed) > 0 {
		events = framed
	}
	p := a.outline(r)
	p.Events = events
	p.Version = form.Version
	p.Next = localTarget(a.node, form.Next)
	p.Head = form.Head
	p.Basis = form.Basis
	p.Stale = form.Stale
	p.fallback = fallbackHeadersOf(a.header)
	return p, nil
}

// decodePage is the slow path, which decodes a page in any JSON layout and returns descriptive errors.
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

// decodeUsualPage is the fast path for pages in the exact layout that nodes write. Individual events in another layout
// fall back to the general decoder.
func decodeUsualPage(b []byte, buffer []event.Event) (form pageForm, events []event.Event, ok bool) {
	p := eventParser{parser: parser{rest: b}}
	p.literal(pageBegin)
	if events = buffer[:0]; events == nil {
		events = []event.Event{}
	}
	for more := !p.optional("]"); more && !p.failed; more = p.optional(",") {
		var e event.Event
		at := p.rest
		p.event(&e)
		if p.failed {
			p.rest = at
			p.anyEvent(&e)
		}
		if len(events) == cap(events) && !p.failed { // assume that the remaining events are about as large as this one
			events = slices.Grow(events, min(len(at)/(len(at)-len(p.rest)), largePage))
		}
		events = append(events, e)
	}
	if len(events) > 0 {
		p.literal("]")
	}
	if end := p; end.optional(`,"version":`) { // fast path for the trailer of a stream's last page
		last := pageForm{Version: end.number()}
		if end.optional(`,"basis":`) {
			last.Basis = string(end.plain())
		}
		end.literal("}")
		if !end.failed && (len(end.rest) == 0 || string(end.rest) == "\n") {
			return last, events, true
		}
	}
	ok = !p.failed && json.Unmarshal(append([]byte(pageBegin+"]"), p.rest...), &form) == nil
	return form, events, ok
}

// nextOf returns the next link if it is the last field of the page, which is where nodes write it. That suffix is
// unambiguous in valid JSON, so the rest of the page need not be parsed.
func nextOf(page []byte) string {
	page, ended := bytes.CutSuffix(bytes.TrimSuffix(page, []byte("\n")), []byte(`"}`))
	at := bytes.LastIndexByte(page, '"') + 1
	if !ended || !bytes.HasSuffix(page[:at], []byte(`,"next":"`)) || bytes.IndexByte(page[at:], '\\') >= 0 {
		return ""
	}
	return string(page[at:])
}

// listPage is the number of items that wholeList requests per page.
const listPage = 10_000

// wholeList returns the items of all pages of a list. Nodes up to release 0.5 reject the paging parameters, so it then
// requests the list in one response.
func wholeList[P, T any](ctx context.Context, c *Client, path string, of func(*P) ([]T, string)) (all []T, err error) {
	for _, limit := range [...]int{listPage, 0} {
		all, err = []T{}, nil
		eachLinked(ctx, c, c.read(path, &ReadOptions{Limit: limit}, nil), 0, func(item T, failed error) bool {
			all, err = append(all, item), failed
			return err == nil
		}, of)
		if err == nil {
			return all, nil
		}
		if codeOf(err) != CodeInvalidRequest {
			break
		}
	}
	return nil, err
}
