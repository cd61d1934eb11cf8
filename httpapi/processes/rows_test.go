package processes

import (
	"testing"

	"cairn/client/api"
)

// A process sleeps since position 10, and the watch has read its row up to 50.
func TestCheckedRows(t *testing.T) {
	row := api.ProcessRow{Projection: "stock", Key: "tea", Where: "state.left > 0"}
	var c checkedRows
	c.set("log", map[string]*rowWait{"fulfil-7": {rowSince: rowSince{row, 50}, since: 10}})
	for name, test := range map[string]struct {
		log           string
		wait          rowSince
		through, want uint64
	}{
		"up to the present":   {"log", rowSince{row, 10}, 0, 50},
		"the time was up":     {"log", rowSince{row, 10}, 30, 30},
		"a wait that is new":  {"log", rowSince{row, 0}, 0, 0},
		"an earlier wait":     {"log", rowSince{row, 5}, 0, 5},
		"another condition":   {"log", rowSince{api.ProcessRow{Projection: "stock", Key: "tea"}, 10}, 0, 10},
		"a log after restore": {"other", rowSince{row, 10}, 0, 10},
	} {
		if got := c.skip(test.log, test.wait, test.through); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
