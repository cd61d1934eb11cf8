package mirror

import (
	"context"
)

// sqlite is the dialect of SQLite. Mirrors create untyped columns, so each value keeps its own type: text, integer or real.
// Booleans are stored as 1 and 0, and arrays and objects as JSON.
type sqlite struct{}

func (sqlite) begin(*limits) string               { return "" }
func (sqlite) alter(*limits) string               { return "" }
func (sqlite) typeOf(kind) string                 { return "" }
func (sqlite) widen(string, *column, kind) string { return "" }

// reserved returns the aliases of SQLite's row ID.
func (sqlite) reserved() []string { return []string{"rowid", "oid", "_rowid_"} }

func (sqlite) columns(ctx context.Context, q querier, table string) ([]column, error) {
	var all []column
	c := column{kind: document}
	rows, err := q.QueryContext(ctx, "SELECT name, type FROM pragma_table_xinfo($1) WHERE hidden = 0 ORDER BY cid", table)
	if err := eachRow(rows, err, func() { all = append(all, c) }, &c.name, &c.typ); err != nil {
		return nil, err
	}
	for i, c := range all {
		if c.typ != "" { // a typed column converts its values
			continue
		}
		class, err := QueryTexts(ctx, q, "SELECT typeof("+quote(c.name)+") FROM "+quote(table)+" WHERE "+quote(c.name)+" IS NOT NULL LIMIT 1")
		if err != nil {
			return nil, err
		}
		switch {
		case len(class) == 0:
		case class[0] == "integer" || class[0] == "real":
			all[i].valueKind = number
		default:
			all[i].valueKind = text
		}
	}
	return all, nil
}

func (sqlite) stageIndex() string {
	return "CREATE UNIQUE INDEX temp.cairn_stage_key ON " + stage + ` ("key")`
}

// stagesAtOnce returns false, because a long transaction would block other writers of the file.
func (sqlite) stagesAtOnce() bool { return false }
