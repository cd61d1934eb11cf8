package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
)

// TopName is the Name of a log whose files are in the place itself, such as a backup by hand.
const TopName = "backup"

// Summary describes one log at a place.
type Summary struct {
	// Ancestors are nil, and not empty, if only earlier versions have stored this archive, and it is the only one: they didn't note them.
	event.History
	Name   string // of its directory, or TopName
	Place  string // of this log alone, as the commands take it
	ByHand bool   // 'cairn backup' has made it

	Position uint64    // of the last event that follows the finished segments without a gap. Only a check reads all of these
	Time     time.Time // of that event
	Stored   uint64    // last position that the directory is known to have had. If that is more than Position, files are lost

	// Began is when the log was created, restored or recovered. It is zero if that can't be read, or doesn't matter.
	Began time.Time
	Alive time.Time // its last event or heartbeat
	// Complete is a time before which all acknowledged events are among those up to Stored; zero = no heartbeat says so.
	Complete time.Time
	// WipedBy has the logs that have removed erased payloads here.
	WipedBy []string

	archived  archived
	beat      heartbeat // zero = there is none
	inherited uint64    // last position before it began
}

// Logs returns the logs that have an archive at a place, the one with the latest event first. The place is the
// directory of a log, or the one above. If there is none, the error is ErrNone.
func Logs(ctx context.Context, place string) (all []Summary, err error) {
	s, err := SurveyPlace(ctx, place)
	if err != nil {
		return nil, err
	}
	for _, l := range s.Logs {
		if s.Named == nil || l == s.Named {
			all = append(all, *l)
		}
	}
	return all, nil
}

// AnyLogs is Logs for a place that may have none, or only a backup by hand. A directory that is missing is an error, because its disk
// may not be mounted yet.
func AnyLogs(ctx context.Context, place string) ([]Summary, error) {
	store, err := NewStore(place)
	if err != nil {
		return nil, err
	}
	if files, err := store.List(ctx, ""); err != nil || len(files) == 0 {
		return nil, err
	}
	if logs, err := Logs(ctx, place); !errors.Is(err, ErrNone) {
		return logs, err
	}
	top, there, err := topLevel(ctx, store)
	if !there {
		return nil, err
	}
	l, err := summarize(ctx, store, top, false)
	return []Summary{*l}, err
}

// archived is a directory of a store with the archive of a log.
type archived struct {
	dir string // "" = the top of the store
	mark
}

// archives returns the archives in a store.
func archives(ctx context.Context, store Store) (found []archived, err error) {
	names, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, f := range names {
		dir := strings.TrimSuffix(f.Name, "/")
		if uuid.Validate(dir) != nil {
			continue
		}
		m, err := findMark(ctx, store, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil && m.Format > LastFormat {
			return nil, fmt.Errorf("%s was stored by a later release of Cairn: use that one, or name the directory of another log", store.String(dir))
		}
		if err == nil && m.Format == Format {
			found = append(found, archived{dir, m})
		}
	}
	return found, nil
}

// maxManifest is the size of the largest BACKUP of a backup by hand.
const maxManifest = 64 << 20

// topLevel returns the log whose files are beside the directories of archives. If its BACKUP is damaged, it has no id.
func topLevel(ctx context.Context, store Store) (top archived, there bool, err error) {
	b, err := store.Get(ctx, marker, 0, maxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return top, false, nil
	}
	if json.Unmarshal(b, &top.mark) != nil {
		top.mark = mark{}
	}
	return top, err == nil, err
}

// summarize describes a log. When it began is only looked up if it has ancestors, or others are beside it.
func summarize(ctx context.Context, store Store, a archived, beside bool) (*Summary, error) {
	l := &Summary{
		History: event.History{Log: a.Log, Ancestors: a.Ancestors}, Name: a.dir, Place: store.String(a.dir), ByHand: a.Format != Format,
		WipedBy: slices.Sorted(maps.Keys(a.Erased)), archived: a,
	}
	if a.dir == "" {
		l.Name = TopName
	}
	for _, ancestor := range l.Ancestors {
		l.inherited = max(l.inherited, ancestor.Position)
	}
	err := l.findEnd(ctx, store)
	for try := 1; errors.Is(err, fs.ErrNotExist) && try < readTries; try++ { // nodes have merged files meanwhile
		err = l.findEnd(ctx, store)
	}
	needsBeginning := beside || len(l.Ancestors) > 0
	if err == nil && needsBeginning && l.Began.IsZero() {
		err = l.findBeginning(ctx, store)
	}
	if l.Alive = l.Time; l.beat.Time.After(l.Time) {
		l.Alive = l.beat.Time
	}
	return l, err
}

// findEnd finds out how far the log goes.
func (l *Summary) findEnd(ctx context.Context, store Store) error {
	if l.ByHand {
		l.Position, l.Stored = l.archived.Position, l.archived.Position
		return nil
	}
	has, claims, err := listClaimed(ctx, store, l.archived.dir, l.archived.mark)
	if err != nil {
		return err
	}
	l.beat, l.Began, l.Stored = claims.beat, claims.beat.Began, max(has.last, claims.position(l.Log))
	l.inherited, l.Complete = max(l.inherited, claims.beat.Inherited), claims.beat.Complete
	if len(has.damaged) > 0 {
		l.Stored = max(l.Stored, has.damaged[len(has.damaged)-1].first)
	}
	for _, p := range slices.Backward(chain(has.recent, has.sealed)) {
		f := has.files[p.name()]
		end, err := eventlog.CheckExcerpt(store.String(f.Name), newReader(ctx, store, f), f.Size, false)
		if err == nil {
			l.Position, l.Time = end.Last, time.Unix(0, end.Time)
			return nil
		}
		if damage := (*eventlog.CorruptError)(nil); !errors.As(err, &damage) {
			return err
		}
	}
	if has.sealed > 0 {
		l.Position, l.Time = has.sealed, time.Unix(0, has.sealedTime)
	}
	return nil
}

// errFound ends a search.
var errFound = errors.New("it was found")

// findBeginning looks for the event that began the log. If the ancestors are not noted, it reads all events, and finds these, too.
func (l *Summary) findBeginning(ctx context.Context, store Store) error {
	d, err := l.open(ctx, store)
	if err != nil {
		return err
	}
	noted, began := l.Ancestors != nil, false
	var own []event.Event // of '$log'
	err = d.Each(l.inherited+1, func(e *event.Event) error {
		if l.ByHand && e.Position <= l.Position {
			l.Time = time.Unix(0, e.Time)
		}
		if e.Stream != event.StreamLog {
			return nil
		}
		own = append(own, event.Event{Type: e.Type, Position: e.Position, Data: bytes.Clone(e.Data)})
		var body event.LogRestored // LogCreated has the id in the same field
		if json.Unmarshal(e.Data, &body) == nil && body.LogID == l.Log {
			l.Began, l.inherited, began = time.Unix(0, e.Time), e.Position-1, true
		}
		if began && !l.ByHand {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	if err == nil && !noted && began {
		l.Ancestors, err = event.Ancestors(own)
	}
	return err
}

func (l *Summary) open(ctx context.Context, store Store) (*Dir, error) {
	if !l.ByHand {
		return Open(ctx, store, l.archived.dir)
	}
	files, err := store.List(ctx, finishedDir)
	d := newDir(ctx, store, "")
	d.Log, d.Last = l.Log, l.Position
	for _, f := range files {
		if p, ok := parseName(f.Name); ok {
			d.addFinished(p, f)
		}
	}
	return d, err
}

// log opens the log of the archive for reading, up to a position.
func (d *Dir) log(through uint64) (*eventlog.Log, error) {
	return eventlog.Open(eventlog.Options{FS: d, Dir: d.PathJoin(d.path, strings.TrimSuffix(finishedDir, "/")), Through: through})
}

// headers has the events of a log. Two events with the same header are the same: it has their time and a salted
// digest of their data, also if these were erased.
type headers interface {
	Header(position uint64) ([]byte, error)
}

// common returns the last position, up to one that both logs have, at which they have the same event. They
// have all events before it in common, too. It reads few events.
func common(a, b headers, position uint64) (uint64, error) {
	low, high := uint64(0), position
	for try := high; low < high; try = high - (high-low)/2 { // first the end, because logs rarely part
		own, err := a.Header(try)
		if err != nil {
			return 0, err
		}
		other, err := b.Header(try)
		if err != nil {
			return 0, err
		}
		if bytes.Equal(own, other) {
			low = try
		} else {
			high = try - 1
		}
	}
	return low, nil
}
