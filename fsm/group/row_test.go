package group

import (
	"encoding/hex"
	"math"
	"reflect"
	"testing"

	"cairn/event"
)

// Pins both stored encodings of a consumer group's per-key record.
func TestRow_Format(t *testing.T) {
	row := Row{Open: []uint64{300, 302}, More: true, At: 5, Fence: 310, Attempts: 4, Lost: 2, Begun: 301}
	for _, test := range []struct {
		version uint32
		want    string
		lost    uint32
		begun   uint64
	}{
		{event.ClusterVersionRedelivered - 1, "010105b602040" + "0ac0202", 0, math.MaxUint64}, // old rows lack Begun, so any event may have been started
		{event.ClusterVersionRedelivered, "020105b602040" + "002ad02ac0202", 2, 301},
	} {
		b := row.encode(test.version)
		if got := hex.EncodeToString(b); got != test.want {
			t.Errorf("version %d: %s, want %s", test.version, got, test.want)
		}
		got, err := decodeRow(b)
		want := row
		want.Lost, want.Begun = test.lost, test.begun
		if err != nil || !reflect.DeepEqual(got, &want) {
			t.Errorf("version %d: got %+v, %v", test.version, got, err)
		}
	}
	if _, err := decodeRow([]byte{3, 0}); err == nil {
		t.Error("a row of an unknown form was read")
	}
}
