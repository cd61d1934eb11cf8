package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// comparison determines which events of a file are already in the log, before any are appended. It scans the file's
// streams, which is much faster than looking up each event unless those streams are far larger than the file. It works
// in batches to bound its memory. It is not safe for concurrent use.
type comparison struct {
	flags    *Options
	existing *existingEvents
	erasures *erasureIndex

	all    []*comparedEvent // the batch, in the order of the file
	rows   []*comparedEvent // those that have an ID
	byKey  map[eventKey]*comparedEvent
	prefix string // common prefix of the batch's stream names
	bytes  int    // total payload size of the batch

	emptyStreams map[string]bool // streams of the batch that a complete scan has found to have no events

	news, known, erased, deleted int
	kept                         int                       // events of erasures that --undo-erasure does not name
	renamed                      int                       // new events that get another ID
	uncertain                    int                       // deleted events that the cluster may reject instead of skipping them
	failed                       func(line int, err error) // called for each event that would be refused
	ids                          *newIDs                   // nil unless removed events are imported again; the caller closes it

	compared func(context.Context, []*comparedEvent) error // receives each batch with its results
}

func (im *importer) newComparison(failed func(line int, err error), compared func(context.Context, []*comparedEvent) error) *comparison {
	f := im.flags
	s := &comparison{flags: f, existing: &im.existing, erasures: &im.erasures, failed: failed, compared: compared}
	if f.ErasedAnew {
		s.ids = &newIDs{updatesReferences: f.RemovedAnew}
	}
	return s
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
	line       int
	event      event.Event
	rowID      bool
	origin     cli.Position // zero unless the line was exported
	isNew      bool         // the import appends it
	followsIDs bool         // --removed-anew is set, so even a copy under the original ID may refer to new IDs
	erasure    *erasure     // what has erased the data that the flags would append again; nil if nothing has
	logState
}

// logState describes the stored event with the highest variant of an ID.
type logState struct {
	attempt    int    // the variant: 1 for ID, 2 for ID~2, and so on; 0 if the log has none
	position   uint64 // 0 if it is deleted, and the node is of release 0.9 or earlier
	erased     bool   // it is erased, unlike the file's event
	deleted    bool   // it is deleted, so its content is unknown
	erasureID  string // set if it is deleted, and the node has reported an erasure of it
	references []int  // the variant in each of its attributes; nil if an import cannot have changed them
	refused    error  // set if it is a different event
}

// add queues an event for comparison. Several events of the file may share an ID.
func (s *comparison) add(p *parsed) {
	if p.newID {
		s.news++
		s.queue(&comparedEvent{line: p.line, event: p.event, isNew: true})
		return
	}
	erasedSince := p.found.Erased && !p.event.Erased
	if erasedSince && !s.flags.ErasedAnew {
		s.erased++
		return
	}
	mayReimport := erasedSince || p.found.Deleted && s.flags.RemovedAnew
	if p.repeats || p.found.Duplicate && !mayReimport {
		s.known++
		return
	}

	key := eventKey{p.event.Stream, p.event.ID}
	twin := s.byKey[key]
	switch {
	case twin == nil:
		r := &comparedEvent{line: p.line, event: p.event, rowID: p.rowID, origin: p.origin, followsIDs: s.flags.RemovedAnew}
		if s.byKey == nil {
			s.byKey = make(map[eventKey]*comparedEvent)
			s.prefix = key.stream
		}
		s.prefix = commonPrefix(s.prefix, key.stream)
		s.byKey[key] = r
		s.rows = append(s.rows, r)
		s.queue(r)
	case event.SameContent(&twin.event, &p.event):
		s.known++
	default:
		s.failed(p.line, fmt.Errorf("conflict: stream %q gets another event with this id from line %d", key.stream, twin.line))
	}
}

func (s *comparison) queue(r *comparedEvent) {
	s.all = append(s.all, r)
	s.bytes += len(r.event.Data) + len(r.event.Meta)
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
	s.all = nil
	s.rows = nil
	s.byKey = nil
	s.bytes = 0
}

func (s *comparison) full() bool { return len(s.all) >= maxCompared || s.bytes >= maxComparedBytes }

// finish compares the current batch with the log, updates the counters, and clears the batch.
func (s *comparison) finish(ctx context.Context, c *client.Client) error {
	s.emptyStreams = map[string]bool{}
	for _, r := range s.rows {
		s.emptyStreams[r.event.Stream] = true
	}
	isComplete, err := s.scan(ctx, c)
	if err != nil {
		return err
	}
	rows := s.rows
	if !isComplete {
		s.emptyStreams = nil
	} else if rows, err = s.unresolved(ctx, c); err != nil {
		return err
	}
	if err := concurrently(len(rows), func(i int) error { return rows[i].lookUp(ctx, c) }); err != nil {
		return err
	}

	for _, r := range s.rows {
		reimport := s.flags.ErasedAnew && r.erased || s.flags.RemovedAnew && r.deleted
		if reimport && !r.event.Erased {
			if r.erasure, err = s.erasures.of(ctx, s.existing, r); err != nil {
				return err
			}
		}
		isKept := r.erasure != nil && !s.flags.undoes(r.erasure)
		reimport = reimport && !isKept
		if reimport {
			r.attempt++
			r.references = nil
			s.renamed++
		}
		if s.ids != nil {
			s.ids.add(r)
		}
		switch {
		case r.attempt == 0 || reimport:
			s.news++
			r.isNew = true
		case r.refused != nil:
			s.failed(r.line, r.refused)
		case isKept:
			s.kept++
		case r.erased:
			s.erased++
		case r.deleted:
			s.deleted++
			if r.origin.Position == 0 {
				s.uncertain++
			}
		default:
			s.known++
		}
	}
	if err := s.compared(ctx, s.all); err != nil {
		return err
	}
	s.forget()
	if s.ids != nil {
		return s.ids.attempts.err
	}
	return nil
}

// unresolved returns the rows that need a lookup even after a complete scan, which sees neither deleted events nor the
// variants of very long IDs.
func (s *comparison) unresolved(ctx context.Context, c *client.Client) ([]*comparedEvent, error) {
	const maxSuffix = len("~1000000")
	hasDeletions := map[string]bool{}
	for _, r := range s.rows {
		if r.attempt == 0 {
			hasDeletions[r.event.Stream] = false
		}
	}
	var err error
	if len(hasDeletions) > 0 && (s.flags.DryRun || s.flags.RemovedAnew) { // other imports leave deleted events to the cluster
		err = eachDeletion(ctx, c, func(d event.DeletedStream, _ uint64) {
			if _, isInBatch := hasDeletions[d.Stream]; isInBatch {
				hasDeletions[d.Stream] = true
			}
		})
	}
	isBlind := cli.IsForbidden(err) // the token may not read '$deletions', so any stream may have deleted events
	if err != nil && !isBlind && !client.IsNotFound(err) {
		return nil, err
	}

	var rows []*comparedEvent
	for _, r := range s.rows {
		mayBeDeleted := r.attempt == 0 && (isBlind || hasDeletions[r.event.Stream])
		mayHaveDigest := len(r.event.ID)+maxSuffix > event.MaxID
		if mayBeDeleted || mayHaveDigest {
			rows = append(rows, r)
		}
	}
	return rows, nil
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
	r.logState = logState{attempt: attempt, position: e.Position, erased: e.Erased && !r.event.Erased}
	imported := r.event
	hasReferences := imported.CorrelationID != "" || imported.CausationID != "" || imported.Compensates != ""
	if hasReferences && (attempt > 1 || r.followsIDs) {
		stored := e.Attributes()
		for i, reference := range imported.Attributes() {
			r.references = append(r.references, attemptOf(*stored[i], *reference))
			*reference = nextID(*reference, r.references[i])
		}
	}
	if !isStoredAs(e, &imported) {
		r.refused = conflict(e, &imported, r.rowID)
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
	delete(s.emptyStreams, e.Stream)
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

// concurrently calls lookUp with 0 to n-1, and returns one of its errors.
func concurrently(n int, lookUp func(int) error) error {
	var group sync.WaitGroup
	errs := make([]error, min(n, concurrentLookups))
	for i := range errs {
		group.Go(func() {
			for at := i; at < n && errs[i] == nil; at += concurrentLookups {
				errs[i] = lookUp(at)
			}
		})
	}
	group.Wait()
	return cmp.Or(errs...)
}

// lookUp fetches the variants of r's ID up to the first that the log has not removed.
func (r *comparedEvent) lookUp(ctx context.Context, c *client.Client) error {
	for r.attempt == 0 || r.erased || r.deleted {
		if isFound, err := r.lookUpVariant(ctx, c, r.attempt+1); !isFound {
			return err
		}
	}
	return nil
}

// lookUpVariant records the state of one variant of r's ID, and reports whether the log has or had it.
func (r *comparedEvent) lookUpVariant(ctx context.Context, c *client.Client, attempt int) (bool, error) {
	e, err := c.EventByID(ctx, r.event.Stream, nextID(r.event.ID, attempt), client.ReadOptions{Raw: true})
	switch {
	case wasDeleted(err):
		p, _ := errors.AsType[*client.Problem](err)
		r.logState = logState{attempt: attempt, deleted: true, position: p.DeletedPosition, erasureID: p.Erasure}
	case client.IsNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	default:
		r.noteExisting(&e, attempt)
	}
	return true, nil
}
