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

// TopName is the Summary.Name of a log whose files are in the root of the store, such as a manual backup.
const TopName = "backup"

// Summary describes one log in an archive location.
type Summary struct {
	// History.Ancestors is nil, rather than empty, if the ancestors are unknown: the archive was written only by older
	// releases, which did not record them, and is the only one in the store.
	event.History
	Name   string // name of the log's directory, or TopName
	Place  string // path or URL of the log's directory, as CLI commands accept it
	ByHand bool   // this is a manual backup, made by 'cairn backup'

	Position uint64    // last position reachable from the sealed segments without a gap; those segments are not verified here
	Time     time.Time // time of the event at Position
	Stored   uint64    // highest position known to have been archived; if it exceeds Position, files have been lost

	// Began is when the log was created, restored or recovered. It is zero if that is unreadable, or is not needed to
	// choose a log.
	Began time.Time
	Alive time.Time // time of the last event or heartbeat
	// Complete is the recovery point: all events acknowledged before it are at or below Stored. It is zero if no
	// heartbeat records it.
	Complete time.Time
	// WipedBy lists the IDs of other logs that have erased payloads in this archive.
	WipedBy []string

	archived  archived
	beat      heartbeat // the last heartbeat, or zero
	adoption  *adoption // nil unless an operator has adopted the log; read only if the store has other logs
	inherited uint64    // last position before the log was restored or recovered
}

// Logs returns the logs archived at place, ordered by their latest event, newest first. place is a log's directory or
// its parent. Logs returns ErrNone if there is no archive.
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

// AnyLogs is like Logs, but also accepts a location that has no logs or only a manual backup. A missing directory is an
// error, because its disk may not be mounted yet.
func AnyLogs(ctx context.Context, place string) ([]Summary, error) {
	store, err := NewStore(place)
	if err != nil {
		return nil, err
	}
	files, err := store.List(ctx, "")
	if err != nil || len(files) == 0 {
		return nil, err
	}
	logs, err := Logs(ctx, place)
	if !errors.Is(err, ErrNone) {
		return logs, err
	}
	top, found, err := topLevel(ctx, store)
	if !found {
		return nil, err
	}

	l, err := summarize(ctx, store, top, false)
	return []Summary{*l}, err
}

// archived pairs a log's directory in the store with the contents of its BACKUP file.
type archived struct {
	dir string // "" for the root of the store
	mark
}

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
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}

		if m.Format > LastFormat {
			return nil, fmt.Errorf("%s was stored by a later release of Cairn: use that one, or name the directory of another log", store.String(dir))
		}
		if m.Format == Format {
			found = append(found, archived{dir, m})
		}
	}
	return found, nil
}

// maxManifest is the maximum size of a manual backup's BACKUP file.
const maxManifest = 64 << 20

// topLevel returns the log stored in the root of the store, if there is one. Its ID is empty if its BACKUP file is
// corrupt.
func topLevel(ctx context.Context, store Store) (top archived, found bool, err error) {
	b, err := store.Get(ctx, marker, 0, maxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return top, false, nil
	}
	if json.Unmarshal(b, &top.mark) != nil {
		top.mark = mark{}
	}
	return top, err == nil, err
}

// summarize builds the Summary of a log. It searches for the log's start time only if the log has ancestors, or if
// hasNeighbours indicates that the store has other logs.
func summarize(ctx context.Context, store Store, a archived, hasNeighbours bool) (*Summary, error) {
	l := &Summary{
		History:  event.History{Log: a.Log, Ancestors: a.Ancestors},
		Name:     a.dir,
		Place:    store.String(a.dir),
		ByHand:   a.Format != Format,
		WipedBy:  slices.Sorted(maps.Keys(a.Erased)),
		archived: a,
	}
	if a.dir == "" {
		l.Name = TopName
	}
	for _, ancestor := range l.Ancestors {
		l.inherited = max(l.inherited, ancestor.Position)
	}

	err := l.findEnd(ctx, store)
	for try := 1; errors.Is(err, fs.ErrNotExist) && try < readTries; try++ { // a node merged files after they were listed
		err = l.findEnd(ctx, store)
	}
	needsBeginning := hasNeighbours || len(l.Ancestors) > 0
	if err == nil && needsBeginning && l.Began.IsZero() {
		err = l.findBeginning(ctx, store)
	}

	if err == nil && hasNeighbours && !l.ByHand {
		l.adoption, err = readAdoption(ctx, store, a.dir)
	}

	l.Alive = l.Time
	if l.beat.Time.After(l.Time) {
		l.Alive = l.beat.Time
	}
	return l, err
}

// findEnd determines the log's last position and time from its files, heartbeat and tree head.
func (l *Summary) findEnd(ctx context.Context, store Store) error {
	if l.ByHand {
		l.Position = l.archived.Position
		l.Stored = l.archived.Position
		return nil
	}
	listed, claims, err := listClaimed(ctx, store, l.archived.dir, l.archived.mark)
	if err != nil {
		return err
	}

	l.beat = claims.beat
	l.Began = claims.beat.Began
	l.Stored = max(listed.last, claims.position(l.Log))
	l.inherited = max(l.inherited, claims.beat.Inherited)
	l.Complete = claims.beat.Complete
	if len(listed.damaged) > 0 {
		l.Stored = max(l.Stored, listed.damaged[len(listed.damaged)-1].first)
	}

	for _, p := range slices.Backward(chain(listed.recent, listed.sealed)) {
		f := listed.files[p.name()]
		end, err := eventlog.CheckExcerpt(store.String(f.Name), newReader(ctx, store, f), f.Size, false)
		if err == nil {
			l.Position = end.Last
			l.Time = time.Unix(0, end.Time)
			return nil
		}
		if !errors.As(err, new(*eventlog.CorruptError)) {
			return err
		}
	}
	if listed.sealed > 0 {
		l.Position = listed.sealed
		l.Time = time.Unix(0, listed.sealedTime)
	}
	return nil
}

// errFound stops an iteration early.
var errFound = errors.New("it was found")

// findBeginning searches for the event that started the log. If the ancestors are not recorded, it scans from the first
// event and derives them as well.
func (l *Summary) findBeginning(ctx context.Context, store Store) error {
	d, err := l.open(ctx, store)
	if err != nil {
		return err
	}

	ancestorsRecorded := l.Ancestors != nil
	began := false
	var logEvents []event.Event // events of the $log stream
	err = d.Each(l.inherited+1, func(e *event.Event) error {
		if l.ByHand && e.Position <= l.Position {
			l.Time = time.Unix(0, e.Time)
		}
		if e.Stream != event.StreamLog {
			return nil
		}
		logEvents = append(logEvents, event.Event{Type: e.Type, Position: e.Position, Data: bytes.Clone(e.Data)})
		var body event.LogRestored // LogCreated has the id in the same field
		if json.Unmarshal(e.Data, &body) == nil && body.LogID == l.Log {
			l.Began = time.Unix(0, e.Time)
			l.inherited = e.Position - 1
			began = true
		}
		if began && !l.ByHand {
			return errFound
		}
		return nil
	})

	if err != nil && !errors.Is(err, errFound) {
		return err
	}
	if ancestorsRecorded || !began {
		return nil
	}
	l.Ancestors, err = event.Ancestors(logEvents)
	return err
}

func (l *Summary) open(ctx context.Context, store Store) (*Dir, error) {
	if !l.ByHand {
		return Open(ctx, store, l.archived.dir)
	}
	files, err := store.List(ctx, finishedDir)
	d := newDir(ctx, store, "")
	d.Log = l.Log
	d.Last = l.Position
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

// headers provides the record headers of a log. Equal headers imply equal events, because a header contains the event's
// time and a salted digest of its payload, which survives erasure.
type headers interface {
	Header(position uint64) ([]byte, error)
}

// common uses binary search to find the last position, at most position, at which a and b have the same event. All
// earlier events are then equal too. Both logs must contain position.
func common(a, b headers, position uint64) (uint64, error) {
	low, high := uint64(0), position
	for try := high; low < high; try = high - (high-low)/2 { // probe the end first, because logs rarely diverge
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
