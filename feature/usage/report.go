package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"cairn/client/api"
)

// Sample holds each node's usage totals at one time, by node ID. A nil value means that the node did not respond.
type Sample map[string]*api.Usage

// Report aggregates the nodes' totals, and their rates between two samples. If between is 0, it reports only totals.
func Report(before, after Sample, between time.Duration) api.Usage {
	r := report{seconds: between.Seconds(), tokens: map[string]api.TokenUsage{}, projections: map[string]api.ProjectionUsage{}}
	all := api.Usage{Seconds: r.seconds, Nodes: []string{}}
	for _, node := range slices.Sorted(maps.Keys(after)) {
		if before[node] == nil || after[node] == nil {
			all.Missing = append(all.Missing, node)
			continue
		}
		all.Nodes = append(all.Nodes, node)
		r.addTokens(before[node].Tokens, after[node].Tokens)
		r.addProjections(before[node].Projections, after[node].Projections)
	}
	all.Tokens = slices.SortedFunc(maps.Values(r.tokens), func(a, b api.TokenUsage) int {
		return cmp.Or(cmp.Compare(load(b.PerSecond), load(a.PerSecond)), cmp.Compare(load(b.Total), load(a.Total)), cmp.Compare(a.Name, b.Name))
	})
	all.Projections = slices.SortedFunc(maps.Values(r.projections), func(a, b api.ProjectionUsage) int {
		return cmp.Or(cmp.Compare(busy(b.PerSecond), busy(a.PerSecond)), cmp.Compare(busy(b.Total), busy(a.Total)), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// load approximates what the rate limiter would charge for u.
func load(u api.Used) float64 {
	return max(u.Requests, u.Appended) + (u.Received+u.Sent)/BytesPerRequest
}

func busy(s api.Spent) float64 { return s.Folding + s.Guards }

// report aggregates usage across nodes, by token and projection name.
type report struct {
	seconds     float64
	tokens      map[string]api.TokenUsage
	projections map[string]api.ProjectionUsage
}

// perSecond returns a counter's rate of increase. It treats a decrease as a counter reset.
func (r *report) perSecond(before, after float64) float64 {
	if r.seconds == 0 {
		return 0
	}
	if after < before {
		before = 0
	}
	return (after - before) / r.seconds
}

func (r *report) addTokens(before, after []api.TokenUsage) {
	earlier := map[string]api.Used{}
	for _, t := range before {
		earlier[t.Name] = t.Total
	}
	for _, t := range after {
		sum := r.tokens[t.Name]
		sum.Name = t.Name
		sum.Rate = t.Rate
		sum.Paused = t.Paused
		sum.Subscriptions += t.Subscriptions
		add(&sum.Total, t.Total)
		oldTotals := fieldsOf(new(earlier[t.Name]))
		newTotals := fieldsOf(&t.Total)
		for kind, rate := range fieldsOf(&sum.PerSecond) {
			*rate += r.perSecond(*oldTotals[kind], *newTotals[kind])
		}
		r.tokens[t.Name] = sum
	}
}

func (r *report) addProjections(before, after []api.ProjectionUsage) {
	earlier := map[string]api.Spent{}
	for _, p := range before {
		earlier[p.Name] = p.Total
	}
	for _, p := range after {
		oldTotal := earlier[p.Name]
		highest := r.projections[p.Name]
		rate := api.Spent{Folding: r.perSecond(oldTotal.Folding, p.Total.Folding), Guards: r.perSecond(oldTotal.Guards, p.Total.Guards)}
		r.projections[p.Name] = api.ProjectionUsage{
			Name:      p.Name,
			PerSecond: longer(highest.PerSecond, rate),
			Total:     longer(highest.Total, p.Total),
		}
	}
}

func longer(a, b api.Spent) api.Spent {
	return api.Spent{Folding: max(a.Folding, b.Folding), Guards: max(a.Guards, b.Guards)}
}
