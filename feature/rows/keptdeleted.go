package rows

import (
	"context"

	"cairn/fsm"
	"cairn/fsm/projection"
)

// CountsDeleted reports whether a redefinition would change a row by skipping the deleted events. It returns true if the search
// takes too long.
func CountsDeleted(ctx context.Context, m fsm.Reader, name string, body []byte) (bool, error) {
	defined, err := Definition(m, name, body)
	if err != nil {
		return false, err
	}
	g, err := projection.NewGeneration(&defined)
	if err != nil {
		return false, err
	}
	v := m.View(0)
	defer v.Close()
	c := m.Catalog()
	g.Unseen = c.Unseen(g.Definition())
	limited, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	return DropsDeleted(limited, v, c, g)
}
