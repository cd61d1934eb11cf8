package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"cairn/client"
	"cairn/event"
)

// comparison determines which events of a file are already in the log, before any are appended. It scans the file's
// streams, which is much faster than looking up each event unless those streams are far larger than the file. It works
// in batches to bound its memory. It is not safe for concurrent use.
type comparison struct {
	anew   bool // erased events are reimported under new IDs
	rows   []*comparedEvent
	byKey  map[eventKey]*comparedEvent
	prefix string // common prefix of the batch's stream names
	bytes  int    // total payload size of the batch

	unseen unseenEvents

	news, known, erased int
	failed              func(line int, err error) // called for each event that would be refused
	ids                 map[eventKey]string       // replacement IDs for reimporting erased events
}

const (
	// maxCompared and maxComparedBytes limit the events that are held in memory.
	maxCompared      = 1 << 17
	maxComparedBytes = 64 << 20
	// scanFactor is how many log events may be scanned per event of the file. Beyond that, individual lookups are
	// faster.
	scanFactor = 16
	// concurrentLookups is the number of parallel lookups by event ID.
	concurrentLookups = 32
)

type eventKey struct{ stream, id string }

// comparedEvent is an event from the file and the result of looking up its ID in the log.
type comparedEvent struct {
	line    int
	event   event.Event
	rowID   bool
	attempt int   // highest ID variant found in the log: 1 for ID, 2 for ID~2, and so on
	erased  bool  // the stored event with the highest ID variant is erased
	refused error // set if the log has a different event with this ID
}

// nextID returns the ID for reimporting an erased event: 17, 17~2, 17~3. A new ID is needed because the log remembers
// every ID permanently.
func nextID(id string, attempt int) string {
	if attempt < 2 {
		return id
	}
	return id + "~" + strconv.Itoa(attempt)
}

// add queues an event for comparison. Several events of the file may share an ID.
func (s *comparison) add(p *parsed) {
	if p.newID {
		s.news++
		return
	}
	erasedSince := p.found.Erased && !p.event.Erased
	if erasedSince && !s.anew {
		s.erased++
		return
	}
	if p.repeats || p.found.Duplicate && !erasedSince {
		s.known++
		return
	}

	key := eventKey{p.event.Stream, p.event.ID}
	twin := s.byKey[key]
	switch {
	case twin == nil:
		r := &comparedEvent{line: p.line, event: p.event, rowID: p.rowID}
		if s.byKey == nil {
			s.byKey = make(map[eventKey]*comparedEvent)
			s.prefix = key.stream
		}
		s.prefix = commonPrefix(s.prefix, key.stream)
		s.byKey[key] = r
		s.rows = append(s.rows, r)
		s.bytes += len(p.event.Data) + len(p.event.Meta)
	case event.SameContent(&twin.event, &p.event):
		s.known++
	default:
		s.failed(p.line, fmt.Errorf("conflict: stream %q gets another event with this id from line %d", key.stream, twin.line))
	}
}

func commonPrefix(a, b string) string {
	for !strings.HasPrefix(b, a) {
		_, size := utf8.DecodeLastRuneInString(a)
		a = a[:len(a)-size]
	}
	return a
}

// forget drops the events that were added since the last finish.
func (s *comparison) forget() {
	s.rows = nil
	s.byKey = nil
	s.bytes = 0
}

func (s *comparison) full() bool { return len(s.rows) >= maxCompared || s.bytes >= maxComparedBytes }

// finish compares the current batch with the log, updates the counters, and clears the batch.
func (s *comparison) finish(ctx context.Context, c *client.Client) error {
	isComplete, err := s.scan(ctx, c)
	if err != nil {
		return err
	}
	if !isComplete {
		if err := s.lookUp(ctx, c); err != nil {
			return err
		}
	}

	for _, r := range s.rows {
		reimport := s.anew && r.erased
		if reimport {
			r.attempt++
		}
		if r.attempt > 1 {
			if s.ids == nil {
				s.ids = make(map[eventKey]string)
			}
			s.ids[eventKey{r.event.Stream, r.event.ID}] = nextID(r.event.ID, r.attempt)
		}
		switch {
		case r.attempt == 0 || reimport:
			s.news++
			s.unseen.add(&r.event)
		case r.refused != nil:
			s.failed(r.line, r.refused)
		case r.erased:
			s.erased++
		default:
			s.known++
		}
	}
	s.forget()
	return nil
}

// conflict returns the error for e, whose ID is already used by a different stored event.
func conflict(stored, e *event.Event, rowID bool) error {
	retagged := *e
	retagged.Tags = stored.Tags
	switch {
	case stored.Erased && !e.Erased:
		return fmt.Errorf("conflict: the event with this id in stream %q, at position %d, was erased, and had another type or other tags: --erased-anew appends this one", e.Stream, stored.Position)
	case event.SameContent(stored, &retagged):
		return fmt.Errorf("conflict: stream %q has this event with other tags (%s), at position %d: import the same rows with the same tags", e.Stream, strings.Join(stored.Tags, ", "), stored.Position)
	case rowID:
		return fmt.Errorf("stream %q has another event of this row, with id %s: it was imported before, with other flags or by an older cairn", e.Stream, e.ID)
	}
	return fmt.Errorf("conflict: stream %q has another event with this id, at position %d", e.Stream, stored.Position)
}

// noteExisting records that the log contains e under a variant of r's ID.
func (r *comparedEvent) noteExisting(e *event.Event, attempt int) {
	if attempt <= r.attempt {
		return
	}
	r.attempt = attempt
	r.erased = e.Erased && !r.event.Erased
	r.refused = nil
	if !isStoredAs(e, &r.event) {
		r.refused = conflict(e, &r.event, r.rowID)
	}
}

// ScanLimit returns how many log events an import may scan to compare them with the given number of rows. Above that limit, it looks up
// individual events or streams.
func ScanLimit(rows int) int { return scanFactor * (rows + concurrentLookups) }

// scan reads the events of all streams with the common prefix. It returns false if there are too many, or if the token may not read all of
// them.
func (s *comparison) scan(ctx context.Context, c *client.Client) (all bool, err error) {
	left := ScanLimit(len(s.rows))
	page, err := c.Events(ctx, event.Filter{StreamPrefix: s.prefix}, client.ReadOptions{Raw: true})
	for ; err == nil; page, err = c.NextPage(ctx, page) {
		for i := range page.Events {
			s.match(&page.Events[i])
		}
		left -= len(page.Events)
		if page.Next == "" || left < 0 {
			return page.Next == "", nil
		}
	}
	if _, refused := errors.AsType[*client.Problem](err); refused {
		err = nil
	}
	return false, err
}

// match records a stored event in the rows that have its ID, or an ID of which it is a variant.
func (s *comparison) match(e *event.Event) {
	if r := s.byKey[eventKey{e.Stream, e.ID}]; r != nil {
		r.noteExisting(e, 1)
	}
	if at := strings.LastIndexByte(e.ID, '~'); at > 0 { // a ~ suffix marks a reimported event
		attempt, _ := strconv.Atoi(e.ID[at+1:])
		if r := s.byKey[eventKey{e.Stream, e.ID[:at]}]; r != nil && nextID(e.ID[:at], attempt) == e.ID {
			r.noteExisting(e, attempt)
		}
	}
}

// lookUp fetches each event by its ID.
func (s *comparison) lookUp(ctx context.Context, c *client.Client) error {
	var group sync.WaitGroup
	errs := make([]error, concurrentLookups)
	for i := range errs {
		group.Go(func() {
			for at := i; at < len(s.rows) && errs[i] == nil; at += concurrentLookups {
				errs[i] = s.rows[at].lookUp(ctx, c)
			}
		})
	}
	group.Wait()
	return cmp.Or(errs...)
}

func (r *comparedEvent) lookUp(ctx context.Context, c *client.Client) error {
	for attempt := 1; ; attempt++ {
		e, err := c.EventByID(ctx, r.event.Stream, nextID(r.event.ID, attempt), client.ReadOptions{Raw: true})
		if client.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		r.noteExisting(&e, attempt)
		if !r.erased {
			return nil
		}
	}
}

// idsAnew returns new IDs for the file's events that have been erased from the log.
func (im *importer) idsAnew(ctx context.Context, regular *os.File) (map[eventKey]string, error) {
	s := comparison{anew: true, failed: func(int, error) {}}
	err := im.preview(ctx, regular, func(p *parsed) error {
		if p.err == nil {
			s.add(p)
		}
		if p.fatal || s.full() {
			return s.finish(ctx, im.existing.c)
		}
		return nil
	})
	return s.ids, err
}
