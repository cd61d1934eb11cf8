package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"cairn/bench/measure"
)

// replayCell identifies the turns of one system at one job.
type replayCell struct{ job, system string }

// replayReport holds the turns of the replay jobs.
type replayReport struct {
	*replaySettings
	begun time.Time
	turns map[replayCell][]*replayTurn
}

func (r *replayReport) String() string {
	heading := fmt.Sprintf("%s, %s/%s, %d cores. One server per store, with %s events of %d bytes in %s streams. Turns per job: %d. All results were verified.\n",
		r.begun.Format(time.DateOnly), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(),
		measure.Count(r.log.events), saleSize, measure.Count(r.log.streams), r.rounds)
	sections := []string{
		heading,
		r.table("median time, and in bold Cairn's rate as a multiple of this one", r.elapsed),
		r.table("CPU seconds of the server + the Go client or the CLI; the node's CPU time per event and peak memory", r.cost),
		r.table("99th percentile of appends without and during a build, and in bold their ratio", r.appends),
	}
	return strings.Join(slices.DeleteFunc(sections, func(s string) bool { return s == "" }), "\n")
}

// table has a row for each job with a non-empty cell. Without such a job, the result is empty.
func (r *replayReport) table(title string, text func(*replayJob, *replaySystem, []*replayTurn) string) string {
	var names []string
	for _, system := range r.systems {
		names = append(names, system.name+" ("+system.cluster.version+")")
	}
	table := measure.NewTable("---:", title, names...)
	emptyLength := table.Len()
	for _, j := range r.jobs {
		cells := make([]string, len(r.systems))
		for i, system := range r.systems {
			if turns := r.turns[replayCell{j.name, system.name}]; len(turns) > 0 {
				cells[i] = text(&j, &system, turns)
			}
		}
		if strings.Join(cells, "") != "" {
			table.Row(j.title, cells...)
		}
	}
	if table.Len() == emptyLength {
		return ""
	}
	return table.String()
}

func secondsOfTurns(turns []*replayTurn) (seconds []float64) {
	for _, t := range turns {
		seconds = append(seconds, t.seconds)
	}
	return seconds
}

func (r *replayReport) elapsed(j *replayJob, system *replaySystem, turns []*replayTurn) string {
	sorted := slices.Sorted(slices.Values(secondsOfTurns(turns)))
	text := fmt.Sprintf("%.2f s", (sorted[len(sorted)/2]+sorted[(len(sorted)-1)/2])/2)
	if own := r.turns[replayCell{j.name, cairnName}]; len(own) > 0 && system.name != cairnName {
		text += " " + ratios(secondsOfTurns(turns), secondsOfTurns(own))
	}
	return text
}

func (r *replayReport) cost(_ *replayJob, system *replaySystem, turns []*replayTurn) string {
	var server, client float64
	var peak int64
	for _, t := range turns {
		server += t.cpu.leader / float64(len(turns))
		client += t.cpu.clients / float64(len(turns))
		peak = max(peak, t.peakMemory)
	}
	text := fmt.Sprintf("%.2f + %.2f", server, client)
	if system.bin == "" { // the memory of Postgres is mostly the buffers that the benchmark configures
		return text
	}
	return fmt.Sprintf("%s; %.1f µs, %d MiB", text, server*1e6/float64(r.log.events), peak>>20)
}

func (r *replayReport) appends(j *replayJob, _ *replaySystem, turns []*replayTurn) string {
	if j.kind != busyBuild {
		return ""
	}
	var before, during measure.Histogram
	for _, t := range turns {
		before.Merge(&t.appendsBefore)
		during.Merge(&t.appendsDuring)
	}
	idle, busy := before.Quantile(0.99), during.Quantile(0.99)
	return fmt.Sprintf("%s of %s, %s of %s **%.2f**",
		measure.Short(idle), measure.Count(before.Count), measure.Short(busy), measure.Count(during.Count), float64(busy)/float64(idle))
}
