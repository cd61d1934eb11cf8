package sqlcache

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/mirror"
)

// tables updates the tables that a query uses to a single log position.
type tables struct {
	*Question
	file        *file
	at          client.Checkpoint    // position of all tables; set when the first one is filled
	named       map[string]bool      // projection tables that the query uses
	projections []string             // projections that the token can read; nil until listed
	events      string               // name of the cached event table; empty if the query does not use events
	types       []client.TypeSchemas // the schemas with which the event table was filled
	removed     bool                 // unused tables may contain data erased or deleted since the last query
	forgotten   uint64               // erasures and deletions through this position are purged from all files
}

// prepare finds and fills the tables that the query uses. It repeatedly compiles the query, without running it, in an
// empty database, and adds each table that SQLite reports as missing.
func (t *tables) prepare(ctx context.Context) error {
	t.named = make(map[string]bool)
	empty, err := sql.Open("sqlite", ":memory:?_dqs=0") // without _dqs=0, a misspelled "column" is treated as a string
	if err != nil {
		return err
	}
	defer empty.Close()
	empty.SetMaxOpenConns(1) // each connection would have a database of its own
	if err := checkLocalTime(ctx, empty, t.Query, time.Local); err != nil {
		return err
	}

	last := "" // the table that the previous round added
	for {
		// Wrapping the text as a subquery rejects anything but a single query.
		compiled, err := empty.QueryContext(ctx, "EXPLAIN SELECT * FROM ("+t.Query+"\n)")
		if err == nil {
			err = compiled.Close()
		}
		if err == nil {
			return t.forgetOthers(ctx)
		}
		_, table, missing := strings.Cut(reasonOf(err), "no such table: ")
		table = strings.TrimPrefix(strings.ToLower(table), "main.")
		if !missing || table == last {
			return t.explain(ctx, empty, err)
		}
		last = table
		t.report(Progress{Stage: updatingStage(table)})
		create := eventsColumns
		if table == eventsTable {
			err = t.fillEvents(ctx)
		} else {
			create, err = t.fill(ctx, table)
		}
		if err == nil {
			_, err = empty.ExecContext(ctx, create)
		}
		if err != nil {
			return err
		}
	}
}

// localTime matches the modifiers of SQLite's functions that use the local time.
var localTime = regexp.MustCompile(`(?i)'(localtime|utc)'`)

// checkLocalTime rejects a query that uses local time if SQLite's time zone differs from Go's. This binary embeds the
// time zone database, but SQLite uses the system's and silently falls back to UTC if it is missing, as in many
// containers.
func checkLocalTime(ctx context.Context, db *sql.DB, query string, local *time.Location) error {
	if !localTime.MatchString(query) {
		return nil
	}
	for _, month := range []time.Month{time.January, time.July} {
		at := time.Date(time.Now().Year(), month, 1, 0, 0, 0, 0, time.UTC)
		var got string
		if err := db.QueryRowContext(ctx, "SELECT datetime(?, 'unixepoch', 'localtime')", at.Unix()).Scan(&got); err != nil {
			return err
		}
		if want := at.In(local).Format(time.DateTime); got != want {
			return &QueryError{fmt.Sprintf("SQLite doesn't know the local time here: it has %s for %s. Install the time zones (tzdata), or mount /usr/share/zoneinfo into the container", got, want)}
		}
	}
	return nil
}

// syntaxError matches the word at which SQLite has stopped.
var syntaxError = regexp.MustCompile(`^near "(\w+)": syntax error$`)

// explain returns the error for a query that SQLite can't compile.
func (t *tables) explain(ctx context.Context, db *sql.DB, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	reason := reasonOf(err)
	word, _, _ := strings.Cut(strings.ToLower(strings.TrimSpace(t.Query))+" ", " ")
	switch {
	case strings.Contains(reason, `";": syntax error`):
		reason = "give one query, not several"
	case strings.Contains(reason, `")": syntax error`):
		reason += ": the query ends too early, or closes a parenthesis that it didn't open"
	case strings.Contains(reason, "syntax error") && !slices.Contains([]string{"select", "with", "values"}, word):
		reason = "a query begins with SELECT, and changes nothing"
	case strings.Contains(reason, "ambiguous column name: "):
		reason += "; several tables have it: qualify it with a table name, such as orders.key"
	case syntaxError.MatchString(reason):
		word := syntaxError.FindStringSubmatch(reason)[1]
		if _, err := db.ExecContext(ctx, "SELECT 1 AS "+word); err != nil { // the word is a reserved keyword
			reason += fmt.Sprintf(`; if a table or column is called %s, write its name in double quotes: "%s"`, word, word)
		}
	case strings.Contains(reason, "no such column"):
		for _, table := range slices.Sorted(maps.Keys(t.named)) {
			if columns, err := mirror.QueryTexts(ctx, t.file.db, "SELECT name FROM pragma_table_info(?)", table); err == nil {
				reason += "; " + table + " has " + strings.Join(columns, ", ")
			}
		}
	}
	return &QueryError{reason}
}

// fill brings the table of a projection up to date, and returns the statement that creates it.
func (t *tables) fill(ctx context.Context, table string) (create string, err error) {
	projection, err := t.projectionOf(ctx, table)
	if err == nil && t.at.Position == 0 {
		err = t.begin(ctx, projection)
	}
	if err == nil {
		err = t.dropFormer(ctx, table, projection)
	}
	if err == nil {
		err = t.update(ctx, projection, false)
	}
	if incomplete, ok := errors.AsType[*mirror.IncompleteError](err); ok {
		t.Warn("%v", incomplete)
		err = nil
	}
	if err != nil {
		return "", err
	}
	t.named[table] = true
	err = t.file.db.QueryRowContext(ctx, "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?", mirror.TableName(projection)).Scan(&create)
	return create, err
}

func (t *tables) update(ctx context.Context, projection string, onlyChanges bool) error {
	m := mirror.Mirror{
		Client:      t.Client,
		Database:    t.file.db,
		Projection:  projection,
		Logf:        t.Warn,
		Explain:     t.Explain,
		AsOf:        t.at,
		OnlyChanges: onlyChanges,
		Removed:     t.removed,
	}
	return m.Run(ctx, true)
}

// dropFormer drops the table if it belongs to a deleted projection that had the same table name.
func (t *tables) dropFormer(ctx context.Context, table, projection string) error {
	known, err := t.file.db.Tables(ctx)
	if err != nil {
		return err
	}
	owner, exists := known[mirror.TableName(projection)]
	if exists && owner != projection {
		return t.file.db.Drop(ctx, table)
	}
	return nil
}

// projectionOf returns the name of the projection that maps to table.
func (t *tables) projectionOf(ctx context.Context, table string) (string, error) {
	if t.projections == nil {
		if err := t.list(ctx); err != nil {
			return "", err
		}
	}
	var matches, tableNames []string
	for _, p := range t.projections {
		name := strings.ToLower(mirror.TableName(p))
		if name == table {
			matches = append(matches, p)
		}
		tableNames = append(tableNames, name)
	}
	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		tableNames = append(tableNames, eventsTable)
		slices.Sort(tableNames)
		reason := fmt.Sprintf("there is no table %s, only %s", table, strings.Join(slices.Compact(tableNames), ", "))
		if like := mirror.TableName(table); like != table && slices.Contains(tableNames, like) {
			reason = fmt.Sprintf("table %s is called %s in SQL", table, like)
		}
		return "", &QueryError{reason}
	}
	return "", &QueryError{fmt.Sprintf("%s would be in one table, %s: rename all but one", strings.Join(matches, " and "), table)}
}

// list loads the projection names. If the token may not list them, it uses those in the token's permissions.
func (t *tables) list(ctx context.Context) error {
	t.projections = []string{}
	all, err := t.Client.Projections(ctx)
	if isForbidden(err) {
		var me client.Identity
		if me, err = t.Client.WhoAmI(ctx); err == nil {
			t.projections = append(t.projections, me.Projections...)
		}
		return err
	}
	for i := range all {
		t.projections = append(t.projections, all[i].Name)
	}
	return err
}

// begin chooses the query's log position and purges data erased or deleted up to it.
func (t *tables) begin(ctx context.Context, projection string) error {
	var err error
	switch {
	case t.AtPosition > 0:
		t.at = client.Checkpoint{Log: t.Cluster.Log, Position: t.AtPosition}
	case !t.At.IsZero():
		t.at, err = t.positionThen(ctx, projection)
	case projection == "":
		var newest client.Page
		newest, err = t.Client.Events(ctx, t.filter(), client.ReadOptions{Limit: 1, Descending: true, Preview: 1})
		t.at = client.Checkpoint{Log: newest.Log, Position: newest.Position}
	default:
		var now client.RowChanges
		if now, err = t.Client.RowChanges(ctx, projection, client.RowChangesOptions{Limit: 1}); err != nil {
			err = t.Explain(projection, err)
		}
		t.at = now.Checkpoint
	}
	if err != nil {
		return err
	}
	if t.at.Log != t.Cluster.Log {
		return errors.New("the cluster was restored from a backup a moment ago: run the query again")
	}
	if t.file.once {
		return nil
	}
	return t.forget(ctx)
}

// positionThen returns the position of the last event at or before t.At.
func (t *tables) positionThen(ctx context.Context, projection string) (client.Checkpoint, error) {
	at := client.Checkpoint{Log: t.Cluster.Log}
	filter := t.filter()
	// Drop the filter, because projection rows reflect all events.
	filter.Category = ""
	filter.FromTime = 0
	filter.ToTime = t.At.UnixNano() + 1
	last := client.ReadOptions{Limit: 1, Descending: true, Preview: 1}
	before, err := t.Client.Events(ctx, filter, last)
	if isForbidden(err) && projection == "" && t.Events.Category != "" {
		filter.Category = t.Events.Category
		before, err = t.Client.Events(ctx, filter, last)
	}
	switch {
	case isForbidden(err) && projection != "": // fall back to a rows request, which reports its position even if it is empty
		for _, err := range t.Client.Rows(ctx, projection, client.RowsOptions{Limit: 1, AsOf: &at.Position, StateOptions: client.StateOptions{AtTime: t.At}}) {
			if err != nil {
				return at, t.Explain(projection, err)
			}
		}
	case err != nil:
		return at, err
	case len(before.Events) > 0:
		at.Position = before.Events[0].Position
	}
	if at.Position > 0 {
		return at, nil
	}
	return at, errors.New("there were no events yet at " + t.At.Format("2006-01-02 15:04:05 -0700"))
}

// forgetOthers updates the tables that the query does not use if they may contain erased or deleted data. A table that
// needs a full reload is emptied until a query uses it, and one that cannot be updated is dropped.
func (t *tables) forgetOthers(ctx context.Context) error {
	if !t.file.once && t.at.Position == 0 { // the query uses no table
		if err := t.begin(ctx, ""); err != nil && !isForbidden(err) {
			return err
		}
	}
	if t.file.once || t.at.Position == 0 {
		return nil
	}
	if !t.removed {
		return t.noteForgotten(ctx)
	}
	known, err := t.file.db.Tables(ctx)
	if err != nil {
		return err
	}
	for _, table := range slices.Sorted(maps.Keys(known)) {
		if t.named[strings.ToLower(table)] {
			continue
		}
		err := t.update(ctx, known[table], true)
		if _, incomplete := errors.AsType[*mirror.IncompleteError](err); err == nil || incomplete {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := t.file.db.Drop(ctx, table); err != nil {
			return err
		}
	}
	return t.noteForgotten(ctx)
}
