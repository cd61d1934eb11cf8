package sqlcache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/mirror"
	"cairn/event"
)

const (
	eventsTable = "events"
	// mostEvents is the maximum size of the events table for a query without a category or time filter.
	mostEvents = 1_000_000

	eventsColumns = "CREATE TABLE " + eventsTable + eventsDefinition
	// Times are stored as text that SQLite's date functions accept, and JSON as text for the -> and ->> operators.
	eventsDefinition = ` (position INTEGER PRIMARY KEY, time TEXT, stream TEXT, category TEXT, type TEXT, version INTEGER, id TEXT, data, meta TEXT,
	tags TEXT, correlation_id TEXT, causation_id TEXT, compensates TEXT, content_type TEXT, erased INTEGER, by TEXT, is_history INTEGER)`
)

// eventsKept is the catalog of a file's event tables, of which there is one per filter. Its forms column records the
// table's columns and event schemas, and used records the time of the last query.
const (
	eventsKept       = "cairn_events"
	createEventsKept = "CREATE TABLE IF NOT EXISTS " + eventsKept + " (name TEXT PRIMARY KEY, position INTEGER, forms TEXT, used INTEGER)"
)

// filter returns the query's event filter, which always excludes system streams.
func (t *tables) filter() event.Filter {
	f := t.Events
	f.Query.Items = []event.QueryItem{{}}
	return f
}

// checkName returns an error if a column of the events table can never have the value name.
func (q *Question) checkName(column, name string) (err error) {
	switch column {
	case "category":
		err = event.CheckCategory(name)
		if _, invalid := errors.AsType[*event.InvalidError](err); invalid && strings.Contains(name, "-") {
			return fmt.Errorf("%w. Ask for stream like '%s-%%' instead", err, strings.TrimRight(name, "-*"))
		}
		if err == nil && q.Events.Category != "" && name != q.Events.Category {
			return fmt.Errorf("category: %q can never match: --category leaves it out", name)
		}
	case "stream":
		err = event.Names{Category: q.Events.Category, Streams: []string{name}}.Check()
	case "type":
		return event.Names{Types: []string{name}}.Check()
	default:
		return nil
	}
	if err == nil && event.IsSystem(name) {
		return fmt.Errorf("%s: %q can never match: the table events excludes system streams", column, name)
	}
	return err
}

// checkText is checkName, and also reports a rename that aliases omits: a merge into an existing type, or any rename on a node
// before 0.8.
func (t *tables) checkText(column, text string) error {
	for _, s := range t.types {
		if column != "type" || s.Renamed == "" || slices.Contains(s.Names, s.Renamed) {
			continue
		}
		absent := s.Type
		if s.ReadAs == "" && s.Unnamed > 0 {
			absent = s.Renamed
		}
		if text == absent && text != s.ReadAs {
			return fmt.Errorf("type: %q may miss events, because %s was renamed to %s: ask for both names", text, s.Type, s.Renamed)
		}
	}
	return t.checkName(column, text)
}

// aliases maps each name of a renamed type to its name in the events table.
func (t *tables) aliases() map[string]string {
	all := make(map[string]string)
	for _, s := range t.types {
		if !slices.Contains(s.Names, s.ReadAs) { // the type was merged into one that has other events too
			continue
		}
		for _, name := range s.Names {
			all[name] = s.ReadAs
		}
	}
	return all
}

// fillEvents brings the table of events up to date.
func (t *tables) fillEvents(ctx context.Context) error {
	if t.at.Position == 0 {
		if err := t.begin(ctx, ""); err != nil {
			return err
		}
	}
	if err := t.checkAmount(ctx); err != nil {
		return err
	}
	for range loadTries {
		if err := t.loadEvents(ctx); !errors.Is(err, errSchemasChanged) {
			return err
		}
	}
	return errSchemasChanged
}

const loadTries = 10

var errSchemasChanged = errors.New("schemas kept changing while the events were loaded: run the query again")

// activeTypes returns the types with active schemas, which determine how events are read.
func (t *tables) activeTypes(ctx context.Context) ([]client.TypeSchemas, error) {
	types, err := t.Client.Types(ctx)
	for i := range types {
		types[i].Pending = 0
	}
	return slices.DeleteFunc(types, func(s client.TypeSchemas) bool { return s.Newest == 0 }), err
}

// loadEvents adds the missing events to the table. If a schema becomes active meanwhile, the table could mix two versions
// or names of a type, so loadEvents leaves it unchanged and returns errSchemasChanged.
func (t *tables) loadEvents(ctx context.Context) (err error) {
	if t.types, err = t.activeTypes(ctx); err != nil {
		return err
	}
	forms, err := json.Marshal(t.types)
	if err != nil {
		return err
	}
	forms = append(forms, eventsDefinition...) // a change to the columns also invalidates the cached table
	filterHash := sha256.Sum256(fmt.Appendf(nil, "%s %d %d", t.Events.Category, t.Events.FromTime, t.Events.ToTime))
	t.events = eventsKept + "_" + hex.EncodeToString(filterHash[:8])

	tx, err := t.file.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	if _, err := tx.ExecContext(ctx, createEventsKept); err != nil {
		return err
	}

	// Continue after the cached events, unless they were stored with other schemas or columns.
	var after uint64
	err = tx.QueryRowContext(ctx, "SELECT position FROM "+eventsKept+" WHERE name = ? AND forms = ?", t.events, string(forms)).Scan(&after)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	isNew := err != nil
	if isNew {
		if _, err = tx.ExecContext(ctx, "DROP TABLE IF EXISTS "+t.events+"; CREATE TABLE "+t.events+eventsDefinition); err != nil {
			return err
		}
	}

	if err = t.insertEvents(ctx, tx, after); err != nil {
		return err
	}
	types, err := t.activeTypes(ctx)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(types, t.types) {
		return errSchemasChanged
	}

	if err := t.indexEvents(ctx, tx); err != nil { // creating indexes after the bulk load is much faster
		return err
	}
	_, err = tx.ExecContext(ctx, "INSERT OR REPLACE INTO "+eventsKept+" VALUES (?, ?, ?, ?)", t.events, t.at.Position, string(forms), time.Now().Unix())
	if err != nil {
		return err
	}
	return tx.Commit()
}

var queryWord = regexp.MustCompile(`\w+`)

// indexEvents creates the missing indexes whose first column the query mentions. The others wait for a query that may use them, because
// creating all of them takes about as long as loading the events.
func (t *tables) indexEvents(ctx context.Context, tx *sql.Tx) error {
	existing, err := mirror.QueryTexts(ctx, tx, "SELECT name FROM pragma_index_list(?)", t.events)
	if err != nil {
		return err
	}
	mentioned := queryWord.FindAllString(strings.ToLower(t.Query), -1)
	for i, columns := range []string{"stream, version", "type, time", "time", "correlation_id", "id"} {
		name := fmt.Sprintf("%s_%d", t.events, i)
		first, _, _ := strings.Cut(columns, ",")
		if slices.Contains(existing, name) || !slices.Contains(mentioned, first) {
			continue
		}
		t.report(Progress{Stage: "indexing the events by " + first})
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("CREATE INDEX %s ON %s (%s)", name, t.events, columns)); err != nil {
			return err
		}
	}
	return nil
}

// checkAmount returns an error if an unfiltered events table would exceed mostEvents.
func (t *tables) checkAmount(ctx context.Context) error {
	if t.Events.Category != "" || t.Events.FromTime > 0 || t.at.Position <= mostEvents {
		return nil
	}
	n, err := t.Client.Count(ctx, t.filter(), client.ReadOptions{AtPosition: t.at.Position, Log: t.at.Log})
	if err != nil {
		return err
	}
	if n > mostEvents {
		return &QueryError{fmt.Sprintf("there are %d events: choose some with --category or --since, or use DuckDB: %s", n, LargeLogsGuide)}
	}
	return nil
}

const eventsPerReport = 500

// insertEvents adds the events after a position to the table.
func (t *tables) insertEvents(ctx context.Context, tx *sql.Tx, after uint64) error {
	const columnCount = 17 // as in eventsDefinition
	insert, err := tx.PrepareContext(ctx, "INSERT INTO "+t.events+" VALUES (?"+strings.Repeat(", ?", columnCount-1)+")")
	if err != nil {
		return err
	}
	defer insert.Close()

	// The driver would watch a cancellable context anew for each row. Cancelling ctx still ends the transaction and the read.
	unwatched := context.WithoutCancel(ctx)
	progress := Progress{Stage: updatingStage(eventsTable)}
	for e, err := range t.Client.AllEvents(ctx, t.filter(), client.ReadOptions{After: after, AtPosition: t.at.Position, Log: t.at.Log}) {
		if err != nil {
			return err
		}
		var data any = e.Data // data that is not JSON is stored as a BLOB
		if e.ContentType == "" {
			data = textOf(string(e.Data))
		}
		tags := ""
		if len(e.Tags) > 0 {
			list, err := json.Marshal(e.Tags)
			if err != nil {
				return err
			}
			tags = string(list)
		}
		if e.Erased {
			data = nil
		}

		_, err = insert.ExecContext(unwatched, e.Position, event.FormatTime(e.Time), e.Stream, event.Category(e.Stream), e.Type, e.Version, e.ID, data, textOf(string(e.Meta)),
			textOf(tags), textOf(e.CorrelationID), textOf(e.CausationID), textOf(e.Compensates), textOf(e.ContentType), e.Erased, textOf(e.By), e.History)
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		progress.Events++
		if progress.Events%eventsPerReport == 0 {
			progress.Fraction = float64(e.Position-after) / float64(t.at.Position-after)
			t.report(progress)
		}
	}
	return nil
}

// textOf returns s, or nil (SQL NULL) if s is empty.
func textOf(s string) any {
	if s == "" {
		return nil
	}
	return s
}
