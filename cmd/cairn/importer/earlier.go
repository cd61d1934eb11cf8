package importer

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// earlierImports detects rows that are already in the log under a different ID, because an earlier export formatted
// them differently.
//
// It counts the spare events in the file's streams: events with a row-derived ID that matches no row of this file. Each
// spare event matches at most one row, so an additional occurrence of a row is appended wherever it appears in the
// file. It is not safe for concurrent use.
type earlierImports struct {
	flags  *Options
	notes  *alikeNotes
	counts counts // keyed by idKey, sortKey, erasedKey and the rowContent keys

	rows    int
	streams map[string]bool // the file's streams, up to maxListedStreams
	prefix  string          // common prefix of the file's stream names
	fields  map[string]bool // field names in the data of the file's events
	shapes  [][]string      // distinct subsets of fields that occur in earlier imported events
	spare   int
}

const (
	// maxListedStreams is how many streams may be read one by one.
	maxListedStreams = 1 << 16
	// maxEarlierKeys limits the memory of counts to some 70 MB. A row needs up to five keys.
	maxEarlierKeys = 1 << 20
	// maxShapes limits the number of field sets that each row is compared with. It affects only the detection of
	// similar rows, not of identical ones.
	maxShapes = 32
)

// These values, stored in counts under an idKey, record whether an ID occurs only in the file or also in the log.
const (
	idInFile = 1
	idInBoth = 2
)

func keyOf(parts ...string) countKey {
	digest := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return countKey(digest[:16])
}

func idKey(stream, id string) countKey {
	id, _, _ = strings.Cut(id, "~") // strip the suffix that nextID adds to reimported events
	return keyOf("id", stream, id)
}

// sortKey returns the counter key for e's combination of stream and type.
func sortKey(e *event.Event) countKey { return keyOf("sort", e.Stream, e.Type) }

// erasedKey returns the key that counts earlier imported events of e's stream and type that were erased and cannot be
// compared.
func erasedKey(e *event.Event) countKey { return keyOf("erased", e.Stream, e.Type) }

// read reads the file, and then the events of its streams.
func (s *earlierImports) read(ctx context.Context, c *client.Client, im *importer, regular *os.File) error {
	if isNew, err := im.hasNewStreams(ctx, c); err != nil || isNew {
		return err
	}
	s.streams = make(map[string]bool)
	s.fields = make(map[string]bool)
	err := im.preview(ctx, regular, func(p *parsed) error {
		if p.err == nil {
			s.addRow(&p.event)
		}
		return s.counts.err
	})
	if err != nil || s.rows == 0 {
		return err
	}

	err = s.readLog(ctx, c)
	if cli.IsForbidden(err) {
		s.flags.printf("the token may not read the streams, so rows of earlier imports are recognized only if their formatting is unchanged")
		err = nil
	}
	return errors.Join(err, s.counts.err)
}

func (s *earlierImports) addRow(e *event.Event) {
	s.rows++
	if s.rows == 1 {
		s.prefix = e.Stream
	}
	s.prefix = commonPrefix(s.prefix, e.Stream)
	if len(s.streams) < maxListedStreams {
		s.streams[e.Stream] = true
	}
	s.counts.set(sortKey(e), 1)
	s.counts.set(idKey(e.Stream, e.ID), idInFile)
	for _, p := range fieldsOf(e.Data) {
		if len(s.fields) < maxListedStreams {
			s.fields[p.Name] = true
		}
	}
}

// readLog reads all streams with the common prefix. If they contain far more events than the file, or the token may not
// read them all, it falls back to reading the file's streams one by one.
func (s *earlierImports) readLog(ctx context.Context, c *client.Client) error {
	isListed := len(s.streams) < maxListedStreams
	budget := ScanLimit(s.rows)
	scannedTo := uint64(0)
	isWhole := true
	for e, err := range c.AllEvents(ctx, event.Filter{StreamPrefix: s.prefix}, client.ReadOptions{Raw: true}) {
		budget--
		if isListed && (budget < 0 || cli.IsForbidden(err)) {
			isWhole = false
			break
		}
		if err != nil {
			return err
		}
		s.addEvent(&e)
		scannedTo = e.Position
	}
	if isWhole {
		return nil
	}

	for _, stream := range slices.Sorted(maps.Keys(s.streams)) {
		for e, err := range c.AllOfStream(ctx, stream, client.ReadOptions{Raw: true}) {
			if err != nil && !client.IsNotFound(err) {
				return err
			}
			if err == nil && e.Position > scannedTo {
				s.addEvent(&e)
			}
		}
	}
	return nil
}

func (s *earlierImports) addEvent(e *event.Event) {
	baseID, _, _ := strings.Cut(e.ID, "~")
	if id, err := uuid.Parse(baseID); err != nil || id.Version() != rowIDVersion {
		return
	}
	if key := idKey(e.Stream, e.ID); s.counts.get(key) > 0 {
		s.counts.set(key, idInBoth)
		return
	}
	if s.counts.get(sortKey(e)) == 0 {
		return
	}

	s.spare++
	if e.Erased {
		s.counts.add(erasedKey(e), 1)
		return
	}
	content := contentOf(e)
	shape := slices.DeleteFunc(content.names(), func(name string) bool { return !s.fields[name] })
	s.counts.add(content.sameKey(), 1)
	s.counts.add(content.alikeKey(shape), 1)
	if key, ok := content.figuresKey(); ok {
		s.counts.add(key, 1)
	}
	isSameShape := func(other []string) bool { return slices.Equal(other, shape) }
	if len(shape) > 0 && len(s.shapes) < maxShapes && !slices.ContainsFunc(s.shapes, isSameShape) {
		s.shapes = append(s.shapes, shape)
	}
}

// recognize sets p.repeats if the row duplicates an event that was imported under another ID, and records near matches
// for warnings.
func (s *earlierImports) recognize(p *parsed) error {
	e := &p.event
	if s.spare == 0 || s.counts.get(idKey(e.Stream, e.ID)) == idInBoth {
		return s.counts.err
	}
	content := contentOf(e)
	// take consumes one spare event with the key, and reports whether there was one.
	take := func(key countKey) bool { return s.counts.add(key, -1) > 0 }
	isSame := take(content.sameKey())
	isAlike := take(content.alikeKey(content.names()))
	isAlike = isSame || isAlike || slices.ContainsFunc(s.shapes, func(shape []string) bool { return take(content.alikeKey(shape)) })
	figures, hasFigures := content.figuresKey()
	isReworded := hasFigures && take(figures)

	var list *lineList
	switch {
	case s.flags.Alike == "append":
	case isSame && len(p.unmapped) == 0, isAlike && s.flags.Alike == "skip":
		p.repeats = true
		list = &s.notes.skipped
	case isSame: // the log can't show whether the unmapped fields were the same
		list = &s.notes.partial
	case isAlike:
		list = &s.notes.doubtful
	case isReworded: // never skip it: it could be a second payment of the same amount on the same day
		list = &s.notes.reworded
	case !s.flags.ErasedAnew && take(erasedKey(e)):
		list = &s.notes.unknown
	}
	if list != nil && p.line >= s.flags.From {
		s.notes.add(list, p)
	}
	return s.counts.err
}

// hasNewStreams reports whether the log had no stream with the --map stream prefix at the time of the first call.
func (im *importer) hasNewStreams(ctx context.Context, c *client.Client) (bool, error) {
	m := im.flags.Table.mapping
	hasStreamPrefix := m != nil && m.stream != nil && !m.stream[0].field
	if hasStreamPrefix && !im.askedForStreams {
		page, err := c.Events(ctx, event.Filter{StreamPrefix: m.stream[0].text}, client.ReadOptions{Limit: 1, Raw: true})
		if _, refused := errors.AsType[*client.Problem](err); err != nil && !refused {
			return false, err
		}
		im.askedForStreams = true
		im.newStreams = err == nil && len(page.Events) == 0 && page.Next == ""
	}
	return im.newStreams, nil
}

// findFormer sets p.repeats if release 0.4, which parsed the row differently, has already imported it.
func (im *importer) findFormer(ctx context.Context, c *client.Client, p *parsed) error {
	if p.former == nil || p.repeats || p.newID {
		return nil
	}
	if isNew, err := im.hasNewStreams(ctx, c); err != nil || isNew {
		return err
	}
	if err := im.findFormerStream(ctx, c, p); err != nil {
		return err
	}

	stored, err := c.EventByID(ctx, p.former.Stream, p.former.ID, client.ReadOptions{Raw: true})
	problem, ok := errors.AsType[*client.Problem](err)
	isInvalid := ok && problem.Code == client.CodeInvalidRequest
	if client.IsNotFound(err) || cli.IsForbidden(err) || isInvalid {
		return nil
	}
	if err != nil {
		return err
	}

	hasSameID := p.former.Stream == p.event.Stream && p.former.ID == p.event.ID
	if stored.Erased && (hasSameID || im.flags.ErasedAnew) {
		return nil
	}
	isAsNow := hasSameID && event.SameContent(&stored, &p.event) // the differently parsed cell is not used in the event
	if !isAsNow && event.SameContent(&stored, p.former) {
		p.repeats = true
		im.alike.add(&im.alike.former, p)
	}
	return nil
}

// findFormerStream warns once if release 0.4 would have put a row into a different stream, and that stream exists.
func (im *importer) findFormerStream(ctx context.Context, c *client.Client, p *parsed) error {
	if p.former.Stream == p.event.Stream || im.alike.warnedOfStream {
		return nil
	}
	version, err := c.Head(ctx, p.former.Stream)
	if _, refused := errors.AsType[*client.Problem](err); refused {
		return nil
	}
	if err != nil {
		return err
	}
	if version > 0 {
		im.alike.warnedOfStream = true
		im.flags.printf("warning: line %d belongs to the stream %s, but earlier releases have put such rows into %s, because they read the cell in another way. "+
			"To keep using that stream, give the column the format General, or add --keep-apostrophes", p.line, words.Printable(p.event.Stream), words.Printable(p.former.Stream))
	}
	return nil
}

// alikeNotes collects the lines that matched earlier imports by content rather than by ID, for the final summary.
type alikeNotes struct {
	mu                                                    sync.Mutex
	skipped, partial, doubtful, reworded, unknown, former lineList // guarded by mu
	unmapped                                              []string // first few fields that --map omits from the lines in partial; guarded by mu
	warnedOfStream                                        bool     // only the goroutine that reads the file uses it
}

func (n *alikeNotes) add(list *lineList, p *parsed) {
	n.mu.Lock()
	defer n.mu.Unlock()
	list.add(p.line)
	if list != &n.partial {
		return
	}
	for _, name := range p.unmapped {
		if len(n.unmapped) < maxNamed && !slices.Contains(n.unmapped, name) {
			n.unmapped = append(n.unmapped, name)
		}
	}
}

func (n *alikeNotes) say(printf func(format string, args ...any)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.partial.n > 0 {
		printf("warning: %s treated as new, but an earlier import has the same events: %s. The rows may differ in columns that --map omits: %s. If those do not distinguish rows, use --alike skip",
			words.Plural(n.partial.n, "line is", "lines are"), n.partial.names, strings.Join(n.unmapped, ", "))
	}
	for _, note := range []struct {
		lines lineList
		text  string
	}{
		{n.skipped, "%s skipped, because an earlier import has the same events, from rows with different formatting or columns: %s. If these are new occurrences, add --alike append"},
		{n.doubtful, "warning: %s treated as new, but an earlier import has very similar events: %s. --alike skip omits such lines"},
		{n.reworded, "warning: %s treated as new, but an earlier import has events with the same dates and numbers, and different text: %s. If they are duplicates, exclude them with --from-line or --to-line"},
		{n.unknown, "warning: %s treated as new, but the log has erased events of an earlier import, which can't be compared: %s"},
		{n.former, "%s skipped, because an earlier import has the same rows, with cells that it read in another way: %s. To correct these events, erase them and add --erased-anew"},
	} {
		if note.lines.n > 0 {
			printf(note.text, words.Plural(note.lines.n, "line is", "lines are"), note.lines.names)
		}
	}
}
