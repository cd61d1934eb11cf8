package rows

import (
	"context"
	"math"

	"cairn/event"
	"cairn/fsm"
)

// unchanged records how far each projection's events are known to be unaffected by the pending schema, so that each
// event is checked only once.
type unchanged struct {
	schema  uint64            // position of the pending schema's registration
	checked map[string]uint64 // last position checked, by projection
}

// check scans the named projections, which have not been rebuilt for the pending schema. It returns the position
// checked, and the projections that need a rebuild because the schema changes one of their events.
func (k *unchanged) check(ctx context.Context, m *fsm.Machine, schema uint64, names []string) (through uint64, reformed []string, err error) {
	if m.ClusterVersion() < event.ClusterVersionKeeps {
		return math.MaxUint64, names, nil
	}
	if k.schema != schema {
		k.schema, k.checked = schema, make(map[string]uint64)
	}
	through = math.MaxUint64
	for _, name := range names {
		found, up, err := UpcastAffects(ctx, m, name, k.checked[name])
		if err != nil {
			return 0, nil, err
		}
		if found {
			reformed = append(reformed, name)
		}
		k.checked[name] = up
		through = min(through, up)
	}
	return through, reformed, nil
}
