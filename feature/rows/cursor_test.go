package rows_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/rows"
	"cairn/fsm/fsmtest"
)

// Every token with a read permission can fetch the salt of the log's first event.
func TestCursor_KeyIsNotPublic(t *testing.T) {
	m, l := fsmtest.OpenMachine(t, vfs.NewMem(), nil), fsmtest.NewLedger(t)
	defer m.Close()
	fsmtest.Outcomes(t, m, l.Logs)
	fsmtest.Define(t, l, m, "a", `{"indexes":{"amount":["amount"]}}`)
	v := m.View(0)
	defer v.Close()
	used, err := rows.CursorsOf(rows.NewReader(m.Machine), v)
	if err != nil {
		t.Fatal(err)
	}
	public, err := rows.CipherOf(v, 1)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := public.Open(nil, nil, used.Seal(nil, nil, []byte("row"), nil), nil); err == nil {
		t.Errorf("the first event's salt decrypts a cursor to %q, want an error", got)
	}
}
