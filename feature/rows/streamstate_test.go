package rows_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fsmtest"
)

// StreamState merges at most 100,000 events. A truncation deletes a stream's first events, but the others keep their versions. The
// limit must therefore apply to the number of remaining events, not to the stream's version.
func TestStreamState_Truncated(t *testing.T) {
	m, l := fsmtest.OpenMachine(t, vfs.NewMem(), nil), fsmtest.NewLedger(t)
	defer m.Close()
	for range 101 {
		l.Add(fsmtest.Appended(event.Append{Events: slices.Repeat([]event.Event{{Stream: "a-1", Type: "T", Data: []byte(`{}`)}}, 1000)}))
	}
	fsmtest.Outcomes(t, m, l.Logs)
	_, last := m.Applied()
	for _, c := range []struct {
		left uint64
		want error
	}{{100_001, rows.ErrTooManyEvents}, {100_000, nil}, {5, nil}} {
		fsmtest.Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1", BeforeVersion: 101_001 - c.left})
		for _, at := range []rows.Moment{{}, {Version: 101_000}, {Position: last}} {
			got, err := rows.NewReader(m.Machine).StreamState(t.Context(), "a-1", at, 0, nil)
			if !errors.Is(err, c.want) || err == nil && got.Events != c.left {
				t.Errorf("%d events at %+v: got %d, %v, want error %v", c.left, at, got.Events, err, c.want)
			}
		}
	}
}
