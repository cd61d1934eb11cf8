package nemesis

import (
	"context"
	"errors"
	"os"

	"cairn/client"
	"cairn/jepsen-lite/lab"
)

// Survivor is the copy of a data directory that the recover fault took after a crash under load.
type Survivor struct {
	Dir    string
	Served uint64 // the position of a linearizable read at the node before the crash; 0 if there is no copy
}

// survivor kills a node and copies its data, as if all other nodes had been lost at that moment.
func (w *World) survivor(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, 2)
	if len(nodes) == 0 {
		return nil, nil
	}
	n := nodes[0]
	c, err := lab.Connect(client.Config{}, n)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	served, _, err := c.Position(ctx)
	if err != nil {
		return nil, nil //nolint:nilerr // another fault keeps the node from serving
	}
	w.Survivor.Served = served
	err = errors.Join(n.Kill(), os.RemoveAll(w.Survivor.Dir), os.CopyFS(w.Survivor.Dir, os.DirFS(n.Command().Data)))
	return &fault{
		what: n.Name() + " (" + who + ") is killed, and its data is copied for a recovery", nodes: nodes,
		heal: func(context.Context) (map[string]int64, error) {
			return map[string]int64{"directories copied": 1}, w.start(nodes)
		},
	}, err
}
