package nodelog

import (
	"testing"

	"cairn/client/api"
)

// CheckedRows remembers how far a waiting workflow's row condition has been evaluated. Here the wait began at position 10, and
// was checked up to 50.
func TestCheckedRows(t *testing.T) {
	row := api.ProcessRow{Projection: "stock", Key: "tea", Where: "state.left > 0"}
	var c CheckedRows
	c.Reset("log")
	c.Note(RowSince{row, 10}, 50)
	c.Note(RowSince{row, 5}, 50)
	c.Forget(RowSince{row, 5})
	for name, test := range map[string]struct {
		log           string
		wait          RowSince
		through, want uint64
	}{
		"up to the present":   {"log", RowSince{row, 10}, 0, 50},
		"the time was up":     {"log", RowSince{row, 10}, 30, 30},
		"a wait that is new":  {"log", RowSince{row, 0}, 0, 0},
		"an earlier wait":     {"log", RowSince{row, 5}, 0, 5},
		"another condition":   {"log", RowSince{api.ProcessRow{Projection: "stock", Key: "tea"}, 10}, 0, 10},
		"a log after restore": {"other", RowSince{row, 10}, 0, 10},
	} {
		if got := c.Skip(test.log, test.wait, test.through); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
