package lab

import (
	"flag"
	"net/http"
	"slices"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
)

// Figures for bench/README.md, on a machine with nothing else to do:
//
//	go test ./jepsen-lite/lab -run Standby -v -standby-turns 5 -distant-rounds 200
var standbyTurns = flag.Int("standby-turns", 0, "how often the cluster is measured with its standby cut off, near and far")

// Measures how a standby (a permanent non-voter) affects appends. It shares the CPUs and disk with the voters, so a run without
// link delay isolates that cost from the cost of distance.
func TestCluster_StandbyFigures(t *testing.T) {
	if *standbyTurns == 0 {
		t.Skip("no -standby-turns")
	}
	l := newCluster(t)
	var first int
	eventually.Succeeds(t, func() (err error) { first, err = leader(l.Node(1)); return err })
	standby, err := l.Add()
	if err == nil {
		standby.Change(func(c *Command) { c.Args = append(c.Args, "-standby") })
		err = standby.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	links := Between([]int{1, 2, 3}, []int{standby.Number()})
	places := []struct {
		name   string
		move   func()
		alone  []time.Duration
		crowds []float64
	}{
		{name: "cut off", move: func() { l.Cut(links...) }},
		{name: "near", move: func() {}},
		{name: "100 ms away", move: func() { l.Degrade(Quality{Delay: 50 * time.Millisecond}, links...) }},
	}
	for range *standbyTurns {
		for i := range places {
			l.HealAll()
			eventually.Succeeds(t, func() error { return finish(http.Get(standby.URL() + "/v1/events?limit=1")) }) // waits until the standby has caught up
			p, c := &places[i], &distant{url: l.Node(first).URL()}
			p.move()
			p.alone, p.crowds = append(p.alone, c.median(t, c.append)), append(p.crowds, c.rate())
		}
	}
	for _, p := range places {
		slices.Sort(p.alone)
		slices.Sort(p.crowds)
		t.Logf("the standby is %s: append %v, 64 writers %.0f/s", p.name, p.alone[len(p.alone)/2], p.crowds[len(p.crowds)/2])
	}
}
