package reads

import (
	"cmp"
	"math/bits"
	"strconv"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/index"
	"cairn/fsm/streamcache"
)

// A load reads a stream's events in order and unfiltered, as a client does to rebuild an aggregate. The stream cache
// holds such events already encoded, so a load copies the cached prefix and reads only the rest from the log.

// locate prepares a read that does not use the stream cache. For a stream, it determines where the read starts.
func (l *listing) locate(reads fsm.Reader) error {
	sp := &l.span
	v := reads.View(sp.at)
	defer v.Close()
	head, err := l.begin(v)
	if err != nil {
		return err
	}
	if sp.stream == "" {
		return nil
	}

	l.version = head.Version
	if sp.backward {
		sp.version = min(cmp.Or(sp.version, l.version), l.version)
	} else {
		sp.version = max(sp.version, 1)
	}
	if err := sp.choose(v, l.version); err != nil {
		return err
	}
	if l.exceedsLine(0) {
		return errNoLine
	}
	return nil
}

// begin sets the Cairn-Rewritten header. For a stream, it also checks that the read can start at the requested version,
// and returns the stream's head.
func (l *listing) begin(v *fsm.View) (index.Head, error) {
	sp := &l.span
	rewritten, err := v.Rewritten(sp.stream)
	if err != nil {
		return index.Head{}, err
	}
	l.setRewritten(rewritten)
	if sp.stream == "" {
		return index.Head{}, nil
	}
	if !sp.backward {
		if err := v.CheckResumable(sp.stream, sp.version); err != nil {
			return index.Head{}, err
		}
	}
	return headOf(v, sp.stream)
}

func (l *listing) setRewritten(position uint64) {
	l.x.Header()["Cairn-Rewritten"] = []string{strconv.FormatUint(position, 10)}
}

// isLoad reports whether a read can use the stream cache: it is an ascending page with all events of a stream.
func (l *listing) isLoad() bool {
	sp := &l.span
	ofStream := sp.stream != "" && !event.IsSystem(sp.stream) && sp.at > 0
	unfiltered := len(sp.filter.Query.Items) == 0 && l.req.options.Preview == 0
	return l.req.encoder.hasEnvelope() && ofStream && unfiltered && !sp.backward
}

// load is the first step of a read that uses the stream cache. It takes what the cache has, continues in the log, and
// offers the new events to the cache. A step reads one chunk, so a long stream enters the cache over several reads.
//
// The view is opened first, so a cached prefix reflects every deletion that the view does.
func (l *listing) load(cache *streamcache.Cache) (done bool, err error) {
	sp := &l.span
	out := l.sink.out
	form := streamcache.Form{
		Schemas: l.converter.Source,
		Named:   l.req.options.Schemas.String(),
		Binary:  l.req.encoder == encodeFrames,
	}

	v := l.x.Node.Reads.View(sp.at)
	defer v.Close()
	read := streamcache.Read{Stream: sp.stream, Form: form, From: sp.version, At: v.Position()}
	prefix, hit := cache.Get(read, l.req.limit)
	head := index.Head{Version: prefix.Version}
	if !hit {
		head, err = l.begin(v)
	} else {
		l.setRewritten(v.RewrittenIf(sp.stream, prefix.Truncated))
		if head.Version == 0 {
			head, err = v.Head(sp.stream)
		}
	}
	if err != nil {
		return false, err
	}

	l.version = head.Version
	sp.version = max(sp.version, 1)
	if l.exceedsLine(len(prefix.Encoded)) {
		return false, errNoLine
	}
	// Buffers are pooled by powers of two. Without memory for the prefix, the log is read in chunks.
	size := 1 << bits.Len(uint(len(out.B)+len(prefix.Encoded)))
	if hit && out.Grow(size-len(out.B)) == nil {
		out.B = append(out.B, prefix.Encoded...)
		l.page.count = prefix.Count
		l.page.dataRead = prefix.Payload
		sp.version = prefix.Next
		read.From = prefix.Next
		l.sink.extendChunk(len(prefix.Encoded))
	}

	events := make([]streamcache.Event, 0, min(sp.left(head.Version), maxLineEvents))
	done, err = l.loadRest(v, head, func(e *event.Event) stepAction {
		// A separator precedes every event but the first of the page.
		begin := len(out.B) + min(l.page.count, len(form.Separator()))
		action := l.add(e)
		if action != stopBefore {
			events = append(events, streamcache.Event{
				Position: e.Position,
				Version:  e.Version,
				Begin:    begin,
				End:      len(out.B),
				Payload:  len(e.Data),
			})
		}
		return action
	})

	redirected := inLine(l.x) && l.sink.isFull() // the client repeats the read, which must not count twice
	if err == nil && prefix.Version == 0 && !redirected {
		cache.Put(read, out.B, events, head.Version)
	}
	return done, err
}

// loadRest reads the events after the cached prefix. Usually there is at most one, which needs no further index lookup.
func (l *listing) loadRest(v *fsm.View, head index.Head, take func(*event.Event) stepAction) (done bool, err error) {
	sp := &l.span
	switch {
	case sp.version > head.Version:
		return true, nil
	case l.page.count == l.req.limit:
		l.page.full = true
		return false, nil
	case sp.version < head.Version || head.Last == 0:
		return sp.readStream(v, take)
	}
	e, err := v.Event(head.Last)
	if err != nil {
		return false, err
	}
	if take(&e) == stopBefore {
		return false, nil
	}
	sp.advance(&e)
	return true, nil
}
