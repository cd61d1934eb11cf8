package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Without space for a compaction, the tables of a dropped owner are removed whole. The rows of all others stay, and the next purge
// rewrites the table that they shared with it, also after a restart, and in a checkpoint as another node would install it.
func TestExciseDropped(t *testing.T) {
	const before, dropped, pinned, after = 1, 2, 3, 4
	prefix := func(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }
	for _, isInLastLevel := range []bool{false, true} {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		var spare atomic.Int64
		spare.Store(1 << 30)
		options := Options{FS: vfs.NewMem(), Dir: "state", SpareBytes: spare.Load}
		x, _, err := Open(options)
		check(err)
		writeTable := func(text string, ids ...uint64) {
			for _, id := range ids {
				value := "kept"
				if id == dropped {
					value = text
				}
				check(x.WriteRows([]Pair{{fmt.Appendf(prefix(id), "r%d", len(ids)), []byte(value)}}))
			}
			check(dbOf(&x.store).Flush())
		}
		writeTable("Shared secret", before, dropped, pinned, after)
		if isInLastLevel {
			check(dbOf(&x.store).Compact(t.Context(), rowKey(nil, nil), rowsEnd(nil), false))
		}
		writeTable("Own secret", dropped)
		writeTable("", pinned)
		commit := func(position uint64) {
			x.AddAll(tagged(int(position), func(int) string { return "t" })[position-1:])
			x.Freeze()
			check(x.Commit(Savepoint{Index: position, Position: position}))
		}
		commit(1) // its snapshot keeps Pebble from removing the rows by itself
		check(x.DropRows(prefix(dropped)))

		excise := func() (ownTables int) {
			check(x.ExciseDropped(t.Context(), func(id uint64) bool { return id == dropped || id == pinned }))
			levels, err := (&tablePurge{store: &x.store}).tables(KeysWithPrefix(prefix(dropped)))
			check(err)
			for _, level := range levels {
				ownTables += len(level)
			}
			return ownTables
		}
		if excise() == 0 {
			t.Fatal("the tables were excised, although the disk has space for a compaction")
		}
		spare.Store(0)
		if got := excise(); got != 0 {
			t.Fatalf("%d tables overlap the dropped rows, want none", got)
		}
		check(errors.Join(x.Checkpoint("checkpoint"), x.Close()))

		for _, dir := range []string{"state", "checkpoint"} {
			options.Dir = dir
			x, _, err = Open(options)
			check(err)
			if len(filesWith(t, options.FS, dir, "Shared secret")) == 0 {
				t.Fatal("the test has left no shared table")
			}
			commit(2)
			check(errors.Join(x.VerifyTables(t.Context()), x.Purge(t.Context(), nil)))
			if found := filesWith(t, options.FS, dir, "secret"); len(found) > 0 {
				t.Errorf("after a purge, the dropped rows are still in %v", found)
			}
			if rows, _, _, err := x.Rows(nil, nil, 10, nil); len(rows) != 4 || err != nil {
				t.Errorf("the remaining rows are %q (%v), want the 4 of the other owners", rows, err)
			}
			check(x.Close())
		}
	}
}
