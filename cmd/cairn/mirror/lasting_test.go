package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
)

// A one-shot mirror exits on an error that requires manual intervention, and names the remedy.
func TestMirror_OnceExitsOnPermanentError(t *testing.T) {
	for name, test := range map[string]struct {
		hinder func(db *store)
		want   []string
	}{
		"full disk": {func(db *store) {
			small, err := sql.Open("sqlite", "file:"+db.target+"?_pragma=max_page_count(40)&_txlock=immediate")
			if err = errors.Join(err, db.Close()); err != nil {
				t.Fatal(err)
			}
			db.DB = small
		}, []string{"disk is full", "free some space for "}},
		"changed table": {func(db *store) {
			db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY)`, "CREATE TRIGGER note AFTER DELETE ON orders BEGIN INSERT INTO gone VALUES (old.key); END")
		}, []string{"no such table: main.gone", "check whether the table, its triggers or your permissions have changed"}},
	} {
		t.Run(name, func(t *testing.T) {
			db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
			for i := range 100 {
				s.add(fmt.Sprint("order-", i), `{"note":"`+strings.Repeat("long ", 400)+`"}`)
			}
			test.hinder(db)
			ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
			defer cancel()
			err := (&Mirror{Client: s.c, Database: db.Database, Projection: "orders", Logf: t.Logf}).Run(ctx, true)
			for _, want := range test.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %s", err, want)
				}
			}
		})
	}
	missing := filepath.Join(t.TempDir(), "missing")
	if _, err := Open(t.Context(), filepath.Join(missing, "shop.sqlite")); err == nil || !strings.HasSuffix(err.Error(), "; create the directory "+missing) {
		t.Errorf("got %v", err)
	}
}
