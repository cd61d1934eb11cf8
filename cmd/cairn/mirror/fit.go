package mirror

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/cmd/cairn/words"
)

// rewriteError reports that the table must be altered and all rows rewritten. If it has no statements, the mirror only requests
// the changes again.
type rewriteError struct {
	statements []string
	misfits    map[string]*MisfitError // for each statement that changes a column's type, the value that requires it
	compared   bool                    // the error occurred during a full comparison
}

func (e *rewriteError) Error() string {
	return "the table changes: " + strings.Join(e.statements, "; ")
}

// use summarizes the values of one field in a batch of rows.
type use struct {
	kind  kind
	row   string // an example of the widest kind
	value jsontext.Value
	// classes holds the first value that SQLite treats as a number and the first that it treats as text, in row order.
	classes []example
}

type example struct {
	class kind
	row   string
	value jsontext.Value
}

// usesOf summarizes each field of rows, by name.
func usesOf(rows []row) map[string]*use {
	uses := make(map[string]*use)
	for i := range rows {
		for name, value := range rows[i].members {
			usage := uses[name]
			if usage == nil {
				usage = &use{}
				uses[name] = usage
			}
			wider := usage.kind.with(kindOf(value))
			if wider != usage.kind {
				usage.kind = wider
				usage.row = rows[i].key
				usage.value = value
			}
			class := classOf(value)
			if class != null && !slices.ContainsFunc(usage.classes, func(e example) bool { return e.class == class }) {
				usage.classes = append(usage.classes, example{class, rows[i].key, value})
			}
		}
	}
	return uses
}

// needs lists the schema changes required to store a batch of rows.
type needs struct {
	columns []string                // statements that make new columns
	rewrite []string                // statements after which all rows must be written again
	misfits map[string]*MisfitError // as in rewriteError
}

func (n *needs) all() []string { return slices.Concat(n.columns, n.rewrite) }

// fit moves the fields that have no column into moreColumn, and returns the schema changes that the rows require. It widens only
// columns that a mirror created. It updates t.columns as if those changes had been applied.
//
// A projection declares no columns, so they follow from the values. A new field gets a column of its kind. A value of another
// kind, such as a text among numbers, widens the column, after which all rows must be written again.
func (t *table) fit(rows []row) ([]row, needs, error) {
	rows = t.inOneCase(rows)
	uses := usesOf(rows)
	needed := needs{misfits: make(map[string]*MisfitError)}
	hasColumn := make(map[string]bool)
	for i := range t.columns[1:] {
		col := &t.columns[i+1]
		hasColumn[col.name] = col.name != moreColumn
		if !hasColumn[col.name] {
			continue
		}

		usage := uses[col.name]
		if usage == nil {
			continue
		}
		t.warnMixedKinds(col, usage)
		if col.kind.with(usage.kind) == col.kind {
			continue
		}
		if !col.made {
			return nil, needed, misfitOf(usage.row, col, usage.value)
		}

		wider := col.kind.with(usage.kind)
		widen := t.db.dialect.widen(t.name, col, wider)
		needed.misfits[widen] = &MisfitError{usage.row, col.name, words.Clip(usage.value, maxShownValue), "which needs another type than " + col.typ}
		needed.rewrite = append(needed.rewrite, widen)
		col.kind = wider
		col.typ = t.db.dialect.typeOf(wider)
	}

	needsMoreColumn := false // some fields have no column
	for _, name := range slices.SortedFunc(maps.Keys(uses), byName) {
		usage := uses[name]
		if hasColumn[name] || usage.kind == null {
			continue
		}
		if !t.isFree(name) {
			needsMoreColumn = true
			continue
		}
		if err := t.add(name, usage, &needed); err != nil {
			return nil, needed, err
		}
		hasColumn[name] = true
	}
	if !needsMoreColumn {
		return rows, needed, nil
	}
	if !slices.ContainsFunc(t.columns, isMore) {
		if err := t.add(moreColumn, &use{kind: document, value: jsontext.Value("an object")}, &needed); err != nil {
			return nil, needed, err
		}
	}
	gathered, err := gather(rows, hasColumn)
	return gathered, needed, err
}

// inOneCase unifies field names that differ only in case, because SQL column names are case-insensitive. It uses the existing
// column's name, or else the first in byName order. If a row has several spellings, the others stay unchanged.
func (t *table) inOneCase(rows []row) []row {
	spellings := make(map[string]string)
	needsRenaming := false
	for i := range rows {
		for name := range rows[i].members {
			lower := strings.ToLower(name)
			other, found := spellings[lower]
			if found && other != name {
				needsRenaming = true
			}
			if !found || byName(name, other) < 0 {
				spellings[lower] = name
			}
		}
	}

	for _, c := range t.columns[1:] {
		if name, found := spellings[strings.ToLower(c.name)]; found && !isMore(c) {
			needsRenaming = needsRenaming || name != c.name
			spellings[strings.ToLower(c.name)] = c.name
		}
	}
	if !needsRenaming {
		return rows
	}

	rows = slices.Clone(rows)
	for i := range rows {
		members := maps.Clone(rows[i].members)
		for _, name := range slices.SortedFunc(maps.Keys(members), byName) {
			spelling := spellings[strings.ToLower(name)]
			if _, taken := members[spelling]; !taken {
				members[spelling] = members[name]
				delete(members, name)
			}
		}
		rows[i].members = members
	}
	return rows
}

// warnMixedKinds warns when an untyped SQLite column receives both strings and numbers.
func (t *table) warnMixedKinds(c *column, u *use) {
	if c.typ != "" || t.mixed == nil {
		return
	}
	for _, e := range u.classes {
		if c.valueKind == null {
			c.valueKind = e.class
		}
		if e.class == c.valueKind || t.mixed[c.name] {
			continue
		}
		what := map[kind]string{number: "numbers", text: "texts"}
		t.logf("table %s: column %q has %s, and gets %s, too, such as %s in row %q: SQLite sorts them separately, and sums non-numeric text as 0",
			t.name, c.name, what[c.valueKind], what[e.class], words.Clip(e.value, maxShownValue), e.row)
		t.mixed[c.name] = true
	}
}

// classOf returns how SQLite orders a value: as a number or as a text.
func classOf(v jsontext.Value) kind {
	switch v.Kind() {
	case 'n':
		return null
	case 't', 'f', '0':
		return number
	}
	return text
}

// byName orders names case-insensitively, and breaks ties with lower case first.
func byName(a, b string) int {
	return cmp.Or(strings.Compare(strings.ToLower(a), strings.ToLower(b)), strings.Compare(b, a))
}

func isMore(c column) bool { return c.name == moreColumn }

// isFree reports whether a field can get its own column.
func (t *table) isFree(name string) bool {
	fieldColumns := len(t.columns) - 1
	if slices.ContainsFunc(t.columns, isMore) {
		fieldColumns--
	}
	isInvalidName := name == "" || len(name) > maxName || strings.Contains(name, "\x00")
	if fieldColumns >= maxColumns || isInvalidName || name == keepColumn {
		return false
	}
	// SQLite column names are case-insensitive.
	c, exists := t.others[strings.ToLower(name)]
	isTaken := exists && c.name != name
	isReserved := !exists && slices.Contains(t.db.dialect.reserved(), strings.ToLower(name))
	if isTaken || isReserved {
		return false
	}
	return !strings.EqualFold(name, moreColumn) && !slices.ContainsFunc(t.columns, func(c column) bool { return strings.EqualFold(c.name, name) })
}

// add creates a column or adopts a user-created one. Adopting requires a rewrite, because existing rows may have values in it.
func (t *table) add(name string, usage *use, needed *needs) error {
	col, exists := t.others[strings.ToLower(name)]
	if exists {
		if col.kind.with(usage.kind) != col.kind {
			return misfitOf(usage.row, &col, usage.value)
		}
		delete(t.others, strings.ToLower(name))
		needed.rewrite = append(needed.rewrite, t.registerColumn(name, 0 /* made */))
	} else {
		col = column{name: name, typ: t.db.dialect.typeOf(usage.kind), kind: usage.kind, made: true}
		if col.typ == "" { // an untyped column accepts any value
			col.kind = document
		}
		addColumn := "ALTER TABLE " + quote(t.name) + " ADD COLUMN " + quote(name) + " " + col.typ
		needed.columns = append(needed.columns, t.registerColumn(name, 1 /* made */), addColumn)
	}
	t.warnMixedKinds(&col, usage)
	t.columns = append(t.columns, col)
	return nil
}

// registerColumn returns the statement that records a column as mirrored. made is 1 if a mirror created it.
func (t *table) registerColumn(name string, made int) string {
	return fmt.Sprintf("INSERT INTO %s (of_table, name, made, projection) VALUES (%s, %s, %d, %s)", columnsTable, literal(t.name), literal(name), made, literal(t.projection))
}

// gather returns a copy of rows in which the fields without their own column are combined in moreColumn.
func gather(rows []row, hasColumn map[string]bool) ([]row, error) {
	gathered := slices.Clone(rows)
	for i := range gathered {
		members := make(map[string]jsontext.Value)
		rest := make(map[string]jsontext.Value)
		for name, v := range rows[i].members {
			if hasColumn[name] {
				members[name] = v
			} else {
				rest[name] = v
			}
		}
		if len(rest) == 0 {
			continue
		}
		object, err := json.Marshal(rest, json.Deterministic(true))
		if err != nil {
			return nil, err
		}
		members[moreColumn] = object
		gathered[i].members = members
	}
	return gathered, nil
}
