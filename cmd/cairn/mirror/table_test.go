package mirror

import (
	"context"
	"encoding/json/jsontext"
	"slices"
	"testing"
)

// meanwhile wraps an SQL dialect, and runs callbacks before and after it first lists the columns of the table orders.
type meanwhile struct {
	dialect
	before, after func()
}

func (d *meanwhile) columns(ctx context.Context, q querier, table string) ([]column, error) {
	if table != "orders" || d.before == nil {
		return d.dialect.columns(ctx, q, table)
	}
	d.before()
	d.before = nil
	defer d.after()
	return d.dialect.columns(ctx, q, table)
}

// A mirror that starts while another adds columns must not treat them as dropped or as user-created.
func TestTable_ColumnsAddedConcurrently(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		first, err := openTable(t.Context(), db.Database, "orders", t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = first.close() }()
		use := func(member string) func() {
			return func() {
				_, n, err := first.fit([]row{{key: "order-1", members: map[string]jsontext.Value{member: jsontext.Value("1")}}})
				if err == nil {
					err = first.restart(t.Context(), first.at, n.all()...)
				}
				if err != nil {
					t.Error(err)
				}
			}
		}
		other := *db.Database
		other.dialect = &meanwhile{db.dialect, use("paid"), use("total")}
		second, err := openTable(t.Context(), &other, "orders", t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = second.close() }()
		if len(second.others) > 0 {
			t.Errorf("the second mirror takes columns for a person's: %v", second.others)
		}
		if got, want := db.lines("SELECT name, made FROM cairn_columns ORDER BY name"), []string{"key|0", "paid|1", "total|1"}; !slices.Equal(got, want) {
			t.Errorf("noted columns are %q, want %q", got, want)
		}
	})
}
