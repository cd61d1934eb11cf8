package reads

import (
	"fmt"
	"slices"
	"sync"

	"cairn/event"
	"cairn/feature/subscription"
	"cairn/fsm"
)

const (
	sharedChunks = 64       // maximum number of cached catch-up chunks
	sharedBytes  = 64 << 10 // larger chunks, which are usually a single event, are not cached
)

// shared caches the encoded chunks recently sent to subscribers that are catching up, so that others with the same
// filter can reuse them. This helps when many clients start together and replay the same history.
type shared struct {
	mu     sync.Mutex
	chunks []*chunk       // the oldest first
	wanted map[string]int // number of subscribers, by cache key
}

// chunk is an encoded batch of events from one read step. It is immutable once cached.
type chunk struct {
	of       string     // cache key for the filter and output format; see subscriber.subject
	source   any        // identifies the schemas used for conversion (Converter.Source)
	hidden   hidden     // erasure and deletion state at the time of the read
	from, to spanCursor // read cursor before and after this chunk
	last     uint64
	events   int
	b        []byte
}

// hidden is a version stamp of erasures and deletions. A cached chunk must not be sent if the stamp has changed since
// it was read.
type hidden struct{ erasure, deleted uint64 }

func hiddenOf(m fsm.Reader) hidden {
	return hidden{m.Erasures().NewestPosition(), m.Deletions().Count()}
}

// spanCursor is the progress of a read, as a log position and a stream version.
type spanCursor struct{ after, version uint64 }

func (sp *span) cursor() spanCursor { return spanCursor{sp.after, sp.version} }

// subject returns a cache key that identifies the subscriber's filter and output format.
func (f *subscriber) subject() string {
	return fmt.Sprintf("%#v %q %d %+v %t %v %d", f.span.filter, f.span.stream, f.from, f.frame, f.options.Raw, f.options.Schemas, f.options.Preview)
}

// encode returns the JSON of a live event. Subscribers that read it in the same form share the conversion and the encoding.
func (f *subscriber) encode(r *subscription.CachedEvent) ([]byte, error) {
	form := struct {
		source  any
		named   string
		preview int
	}{f.form.Source, f.named, f.options.Preview}
	if json := r.Converted(form); json != nil {
		return json, nil
	}
	a, err := f.form.Convert(&r.Event)
	if err != nil {
		return nil, err
	}
	if a.IsStored() {
		return r.Encoded(), nil
	}
	json := event.AppendJSON(nil, a.Event)
	r.KeepConverted(form, json)
	return json, nil
}

// join registers a subscriber's interest in the cache key subject until done is called.
func (s *shared) join(subject string) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted == nil {
		s.wanted = make(map[string]int)
	}
	s.wanted[subject]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.wanted[subject]--
		if s.wanted[subject] == 0 {
			delete(s.wanted, subject)
			s.chunks = slices.DeleteFunc(s.chunks, func(c *chunk) bool { return c.of == subject })
		}
	}
}

// find returns a valid cached chunk that starts at from and ends at or before position at, or nil.
func (s *shared) find(subject string, source any, now hidden, from spanCursor, at uint64) *chunk {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range slices.Backward(s.chunks) {
		inRange := c.from == from && c.last <= at
		if inRange && c.of == subject && c.source == source && c.hidden == now {
			return c
		}
	}
	return nil
}

// put caches a copy of c if another subscriber has the same filter and format.
func (s *shared) put(c chunk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted[c.of] < 2 || c.from == c.to || len(c.b) > sharedBytes {
		return
	}
	c.b = slices.Clone(c.b)
	if len(s.chunks) == sharedChunks {
		s.chunks = slices.Delete(s.chunks, 0, 1)
	}
	s.chunks = append(s.chunks, &c)
}
