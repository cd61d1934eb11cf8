package projections

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/parallel"
	"cairn/internal/sleep"
)

const (
	// buildRedrawEvery is the interval at which a terminal shows the progress of a build.
	buildRedrawEvery = 500 * time.Millisecond
	// buildLineEvery is the interval between progress lines in other output, such as a CI log. A quicker build prints none.
	buildLineEvery = 5 * time.Second
	// maxComparedBuilds limits the builds for which one report queries the voters.
	maxComparedBuilds = 8
)

// watchBuild shows the progress of the generation that current returns, if any, until stop is called.
func watchBuild(ctx context.Context, w io.Writer, current func(context.Context) *client.Projection) (stop func()) {
	bar := cli.NewProgress(w)
	interval := buildLineEvery
	if bar.Shown {
		interval = buildRedrawEvery
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		defer bar.Clear()
		for sleep.For(ctx, interval) == nil {
			switch p := current(ctx); {
			case p == nil:
				bar.Clear()
			case bar.Shown:
				bar.Show(buildLine(p))
			default:
				fmt.Fprintln(w, buildLine(p))
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// watchAllBuilds is like watchBuild for the build that is furthest behind.
func watchAllBuilds(ctx context.Context, w io.Writer, c *client.Client) (stop func()) {
	return watchBuild(ctx, w, func(ctx context.Context) *client.Projection { return slowestBuild(ctx, c) })
}

// slowestBuild returns the generation whose build is furthest behind, or nil.
func slowestBuild(ctx context.Context, c *client.Client) *client.Projection {
	list, _ := c.Projections(ctx) // the command's own requests report errors
	var builds []*client.Projection
	for i := range list {
		if p := runningBuild(&list[i]); p != nil {
			builds = append(builds, p)
		}
	}
	byProgress := func(a, b *client.Projection) int {
		return cmp.Compare(slowestNode(a).Progress, slowestNode(b).Progress)
	}
	slices.SortStableFunc(builds, byProgress)
	builds = builds[:min(len(builds), maxComparedBuilds)]
	builds = parallel.Map(builds, func(p *client.Projection) *client.Projection { return fetchBuild(ctx, c, p.Name) })
	builds = slices.DeleteFunc(builds, func(p *client.Projection) bool { return p == nil })
	if len(builds) == 0 {
		return nil
	}
	return slices.MinFunc(builds, byProgress)
}

// fetchBuild returns the running build of a projection with its slowest voter, or nil.
func fetchBuild(ctx context.Context, c *client.Client, name string) *client.Projection {
	p, err := c.ProjectionProgress(ctx, name)
	if err != nil {
		return nil // the command's own requests report errors
	}
	return runningBuild(&p)
}

// runningBuild returns the newest generation of p, or nil if it is live or blocked.
func runningBuild(p *client.Projection) *client.Projection {
	p = cmp.Or(p.Next, p)
	if p.State == client.StateLive || p.Blocked != nil {
		return nil
	}
	return p
}

// slowestNode returns the progress of the slowest voter, or that of the responding node if it has named none.
func slowestNode(p *client.Projection) client.BuildProgress {
	if p.SlowestVoter != nil {
		return *p.SlowestVoter
	}
	return client.BuildProgress{Progress: p.Progress, Rate: p.Rate, SecondsLeft: p.SecondsLeft, Paused: p.Paused}
}

// buildLine describes a build by its slowest voter, because that voter determines when the generation goes live.
func buildLine(p *client.Projection) string {
	slowest := slowestNode(p)
	line := fmt.Sprintf("building %s: %d %%", p.Name, percent(slowest.Progress))
	if slowest.Rate > 0 {
		line += fmt.Sprintf(", %s/s", words.Counted(slowest.Rate, "event"))
	}
	if slowest.SecondsLeft > 0 {
		line += fmt.Sprintf(", %s left", time.Duration(slowest.SecondsLeft)*time.Second)
	}
	switch {
	case slowest.Paused:
		line += ", " + pausedText(slowest.Node)
	case slowest.Progress == 1:
		line += ", waiting for activation"
	case slowest.Node != "":
		line += fmt.Sprintf(" (slowest voter: %s)", slowest.Node)
	}
	if len(p.UnreachableVoters) > 0 {
		line += "; no response from " + strings.Join(p.UnreachableVoters, ", ")
	}
	return words.Printable(line)
}

// pausedText explains why a node has paused a build. node is "" for the responding one.
func pausedText(node string) string {
	return fmt.Sprintf("paused until %s has more free disk space", cmp.Or(node, "the node"))
}

// percent rounds a share with four decimal places down, so that an unfinished build never shows 100 %.
func percent(share float64) int { return int(math.Round(share*10_000)) / 100 }
