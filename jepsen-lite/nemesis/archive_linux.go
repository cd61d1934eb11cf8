package nemesis

import (
	"context"
	"fmt"
	"os"
	"time"
)

// unmount renames the archive directory to simulate an unmounted volume. The nodes must keep running, and archive the
// backlog when the directory returns.
func (w *World) unmount(context.Context) (*fault, error) {
	away := w.Archive + ".away"
	if w.Archive == "" {
		return nil, fmt.Errorf("the nodes have no archive")
	}
	if _, err := os.Stat(away); err == nil {
		return nil, nil // already unmounted
	}
	if err := os.Rename(w.Archive, away); err != nil {
		return nil, err
	}
	return &fault{
		what: "the archive is unmounted", lasts: w.between(5*time.Second, 15*time.Second),
		heal: func(context.Context) (map[string]int64, error) {
			if names, err := os.ReadDir(w.Archive); err == nil {
				return nil, found("nodes recreated the unmounted archive directory: %v", names)
			}
			return map[string]int64{"times unmounted": 1}, os.Rename(away, w.Archive)
		},
	}, nil
}
