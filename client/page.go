package client

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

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
		resp, err := c.fetchInto(ctx, r, &page)
		if err != nil {
			return nil, false, err
		}
		items, next := of(&page)
		r.target = localTarget(resp.node, next)
		r.log = resp.header.Get(headerLog)
		r.position = resp.position()
		r.defaultConsistency = false
		return items, next != "", nil
	})
}

// iterate yields the events of all pages. A caller that needs a second page is likely to keep reading. From then on,
// iterate streams the pages if it can. Otherwise it requests larger pages, and prefetches one while the caller
// consumes another.
func (c *Client) iterate(ctx context.Context, o ReadOptions, first func(*ReadOptions) (*call, error)) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		o := o               // the sequence may be iterated more than once
		remaining := o.Limit // zero or less means no limit
		o.Limit = pageLimit(remaining, pageSize)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		request, err := first(&o)
		var stream *pageStream
		// fetchPage takes the next page from the open response. If that fails, it sends the request.
		fetchPage := func() (*response, error) {
			if stream != nil {
				if resp, err := stream.next(request.buffer); err == nil && ctx.Err() == nil {
					return resp, nil
				}
			}
			return c.do(ctx, request)
		}
		nextResponse := fetchPage // during a prefetch, it waits for that result instead

		memory := eventMemories.Get().(*[]event.Event)
		events := *memory // events of the current page; the next page reuses the slice
		defer func() { releaseEvents(memory, events) }()
		var spare []byte // buffer for the next response

		for prefetches := false; err == nil; {
			var resp *response
			if resp, err = nextResponse(); err != nil {
				break
			}
			stream = resp.more
			pageRequest := request
			page := resp.outline(request)
			received := time.Now()
			fetchAhead := prefetches && page.Next != "" && (remaining <= 0 || remaining > largePage)
			if fetchAhead {
				request = page.nextLarge(remaining-largePage, spare)
				spare = nil
				nextResponse = sync.OnceValues(fetchPage)
				go nextResponse() // the next iteration waits for the result, or cancel aborts it
			}

			clear(events)
			if page, err = resp.page(pageRequest, events); err != nil {
				break
			}
			if page.Stale { // a streamed page has no header with the position of the erasure or deletion
				c.unplaced.add()
			}
			if page.Stale && o.Basis != "" {
				err = staleProblem("after the basis; read again without it")
				break
			}
			events = page.Events
			spare = resp.body // decoded events do not reference the body, so it can be reused
			if page.Next == "" || remaining > 0 && remaining <= len(events) {
				resp.release()
				stream.finish()
			}

			for i := range events {
				if !yield(events[i], nil) {
					return
				}
				remaining--
				if remaining == 0 {
					return
				}
			}

			canStream := resp.header.Get("Content-Type") == frames.MediaType && c.allowsLongRequests()
			prefetches = !canStream || time.Since(received) >= c.fastPage
			switch {
			case page.Next == "":
				return
			case fetchAhead: // the next page is on its way
			case !prefetches:
				request = page.nextPages(remaining, spare)
				spare = nil
				nextResponse = fetchPage
			default:
				if stream != nil {
					stream.w.end()
				}
				request = page.nextLarge(remaining, spare)
				spare = nil
				nextResponse = fetchPage
				stream = nil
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
	events = buffer[:0]
	if events == nil {
		events = []event.Event{}
	}
	for more := !p.optional("]"); more && !p.failed; more = p.optional(",") {
		var e event.Event
		fromEvent := p.rest
		p.event(&e)
		if p.failed {
			p.rest = fromEvent
			p.anyEvent(&e)
		}
		if len(events) == cap(events) && !p.failed { // assume that the remaining events are about as large as this one
			eventSize := len(fromEvent) - len(p.rest)
			events = slices.Grow(events, min(len(fromEvent)/eventSize, largePage))
		}
		events = append(events, e)
	}
	if len(events) > 0 {
		p.literal("]")
	}

	trailer := p                         // a copy, so that a mismatch leaves p intact
	if trailer.optional(`,"version":`) { // fast path for the trailer of a stream's last page
		last := pageForm{Version: trailer.number()}
		if trailer.optional(`,"basis":`) {
			last.Basis = string(trailer.plain())
		}
		trailer.literal("}")
		if !trailer.failed && (len(trailer.rest) == 0 || string(trailer.rest) == "\n") {
			return last, events, true
		}
	}

	if p.failed {
		return form, events, false
	}
	withoutEvents := append([]byte(pageBegin+"]"), p.rest...)
	ok = json.Unmarshal(withoutEvents, &form) == nil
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
		request := c.read(path, &ReadOptions{Limit: limit}, nil)
		eachLinked(ctx, c, request, 0 /* limit */, func(item T, pageErr error) bool {
			all = append(all, item)
			err = pageErr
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
