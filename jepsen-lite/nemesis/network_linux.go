package nemesis

import (
	"context"
	"fmt"
	"time"

	"cairn/jepsen-lite/lab"
)

// partition cuts links. Connections stay open and hang.
func (w *World) partition(ctx context.Context) (*fault, error) {
	nodes := w.Lab.Nodes()
	w.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	all := numbers(nodes)
	half := all[:len(all)/2]
	// In the following, "one" is the leader, if it is known.
	one := nodes[0]
	role := ""
	if l := w.leader(ctx); l != nil {
		one = l
		role = ", the leader,"
	}
	self := []int{one.Number()}
	others := w.others(one.Number())
	var links []lab.Link
	var what string
	isolated := false
	switch w.rng.IntN(6) {
	case 0:
		links = lab.Between(half, all[len(half):])
		what = fmt.Sprintf("halves: nodes %v cut off from the rest", half)
	case 1:
		links = lab.OneWay(self, others)
		what = fmt.Sprintf("one-way: what %s%s sends to the other nodes is lost", one.Name(), role)
	case 2:
		links = lab.OneWay(others, self)
		what = fmt.Sprintf("one-way: what the other nodes send to %s%s is lost", one.Name(), role)
	case 3:
		links = lab.Between(self, others)
		what = fmt.Sprintf("%s%s cut off from the other nodes, not from clients", one.Name(), role)
		isolated = role != ""
	case 4:
		links = lab.Between(self, []int{lab.Client})
		what = fmt.Sprintf("%s%s cut off from clients, not from the other nodes", one.Name(), role)
	default:
		links = lab.Ring(all)
		if len(links) == 0 {
			links = lab.Between(self, others)
		}
		what = "ring: every node sees a majority, no two the same"
	}

	before := w.Lab.Traffic(links...)
	w.Lab.Cut(links...)
	return &fault{
		what: what, lasts: w.between(2*time.Second, 7*time.Second), leader: isolated,
		heal: func(context.Context) (map[string]int64, error) {
			w.Lab.Restore(links...)
			after := w.Lab.Traffic(links...)
			return map[string]int64{"packets dropped": int64(after.Cut - before.Cut)}, nil
		},
	}, nil
}

// slow makes links slow or lossy: those of one node, or all.
func (w *World) slow(ctx context.Context) (*fault, error) {
	nodes := numbers(w.Lab.Nodes())
	machines := append([]int{lab.Client}, nodes...)
	links := lab.OneWay(machines, machines)
	where := "all links"
	if w.rng.IntN(2) == 0 {
		one := nodes[w.rng.IntN(len(nodes))]
		links = lab.Between([]int{one}, append(w.others(one), lab.Client))
		where = fmt.Sprintf("the links of n%d", one)
	}
	var q lab.Quality
	var what string
	if w.rng.IntN(2) == 0 {
		q = lab.Quality{Delay: w.between(5*time.Millisecond, 100*time.Millisecond), Jitter: w.between(0, 100*time.Millisecond)}
		what = fmt.Sprintf("%s are slow: %s of added latency, and up to %s of jitter", where, q.Delay.Round(time.Millisecond), q.Jitter.Round(time.Millisecond))
	} else {
		q = lab.Quality{Loss: 0.01 + 0.14*w.rng.Float64()}
		what = fmt.Sprintf("%s lose %.0f %% of their packets", where, 100*q.Loss)
	}
	before := w.Lab.Traffic(links...)
	w.Lab.Degrade(q, links...)
	return &fault{
		what: what, lasts: w.between(2*time.Second, 7*time.Second),
		heal: func(context.Context) (map[string]int64, error) {
			w.Lab.Degrade(lab.Quality{}, links...)
			after := w.Lab.Traffic(links...)
			return map[string]int64{
				"packets delayed": int64(after.Delayed - before.Delayed), "packets lost": int64(after.Lost - before.Lost),
			}, nil
		},
	}, nil
}
