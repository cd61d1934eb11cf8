package fsm

import (
	"reflect"
	"slices"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// chunksOf returns the fold.Replay.Open for generations in an image. Each chunk has a view of its own, because a view keeps old
// index data in memory and on disk. resolverOf receives that view.
func (c *core) chunksOf(
	img *image, all []*projection.Generation, resolverOf func(*View) (fold.Resolver, error),
) func(after, through uint64) (*fold.Chunk, error) {
	var distinct []*projection.Generation
	for _, g := range all {
		selectsAlike := func(other *projection.Generation) bool {
			return other.Unseen == g.Unseen && reflect.DeepEqual(other.Filter(), g.Filter())
		}
		if !slices.ContainsFunc(distinct, selectsAlike) {
			distinct = append(distinct, g)
		}
	}
	return func(after, through uint64) (*fold.Chunk, error) {
		v := c.View(0)
		defer v.Close()
		if v.image != img {
			return nil, errInterrupted
		}
		resolver, err := resolverOf(v)
		if err != nil {
			return nil, err
		}
		selected := &marks{first: after + 1, isMarked: make([]bool, through-after)}
		for _, g := range distinct {
			if err := selected.addCandidates(v, g); err != nil {
				return nil, err
			}
		}
		events := v.At(selected, through) // uses only the log, which the caller keeps open
		events.points.Stored = true
		return &fold.Chunk{Resolver: resolver, Events: events, Log: img.log, Close: events.Close}, nil
	}
}

// marks is an index.Iter over some positions of a short range.
type marks struct {
	first    uint64 // the position of isMarked[0]
	isMarked []bool
}

// addCandidates marks the events that g may include.
func (m *marks) addCandidates(v *View, g *projection.Generation) error {
	end := m.first + uint64(len(m.isMarked))
	cursor, err := v.SeenBy(g).Select(Selection{Filter: g.Filter(), After: m.first - 1, Before: end})
	if err != nil {
		return err
	}
	defer cursor.Close()
	for position, ok := cursor.position(); ok; position, ok = cursor.position() {
		m.isMarked[position-m.first] = true
	}
	return cursor.Err()
}

func (m *marks) Next() (uint64, bool) {
	i := slices.Index(m.isMarked, true)
	if i < 0 {
		return 0, false
	}
	position := m.first + uint64(i)
	m.Seek(position + 1)
	return position, true
}

func (m *marks) Seek(position uint64) {
	if position > m.first {
		m.isMarked = m.isMarked[min(position-m.first, uint64(len(m.isMarked))):]
		m.first = position
	}
}

func (m *marks) Err() error { return nil }
func (m *marks) Close()     {}
