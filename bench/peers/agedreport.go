package main

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"cairn/bench/measure"
	"cairn/bench/turn"
)

// agedFigure is what was measured of one job, in one language, with one store, over all rounds.
type agedFigure struct {
	took, others measure.Histogram // as in outcome
	seconds      float64
	turns        []float64 // calls per second in each turn
	medians      []float64 // median latency of each turn, in microseconds
	otherMedians []float64 // the same for others
	longest      time.Duration
	gaveUp       int
	cpu          cpu
	memory       [clusterSize]int64 // peak MiB of each server at the end of a turn, the leader first
}

func (f *agedFigure) add(got *outcome, seconds float64, used cpu, memory ...int64) {
	for _, took := range got.Took {
		f.took.Add(time.Duration(took) * time.Microsecond)
	}
	for _, took := range got.Others {
		f.others.Add(time.Duration(took) * time.Microsecond)
	}
	if len(got.Took) > 0 {
		slices.Sort(got.Took)
		f.medians = append(f.medians, float64(got.Took[len(got.Took)/2]))
	}
	if len(got.Others) > 0 {
		slices.Sort(got.Others)
		f.otherMedians = append(f.otherMedians, float64(got.Others[len(got.Others)/2]))
	}
	f.seconds += seconds
	f.turns = append(f.turns, float64(len(got.Took))/seconds)
	f.longest = max(f.longest, time.Duration(got.Longest)*time.Microsecond)
	f.gaveUp += got.GaveUp
	f.cpu = cpu{f.cpu.leader + used.leader, f.cpu.followers + used.followers, f.cpu.clients + used.clients}
	for i, bytes := range memory {
		f.memory[i] = max(f.memory[i], bytes>>20)
	}
}

// cell is the place of a figure: the names of its job, language and store.
type cell struct{ job, language, store string }

type agedReport struct {
	settings *settings
	begun    time.Time
	clusters []*agedCluster
	figures  map[cell]*agedFigure
}

func (r *agedReport) elapsed() time.Duration { return time.Since(r.begun).Round(time.Second) }

// of returns a figure, which is empty if nothing was measured yet.
func (r *agedReport) of(j *job, l *language, c *agedCluster) *agedFigure {
	at := cell{j.name, l.name, c.name}
	if r.figures[at] == nil {
		r.figures[at] = &agedFigure{}
	}
	return r.figures[at]
}

// String returns the report.
func (r *agedReport) String() string {
	s := r.settings
	with := map[bool]string{false: "without", true: "with"}
	text := fmt.Sprintf("%s, %s/%s, %d cores. Three servers, their clients and their disk on this machine; %s; %s TLS between servers, %s TLS for clients, %s tokens; %g s a figure, %d times.\n\n",
		r.begun.Format(time.DateOnly), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), r.contents(), with[s.secret], with[s.https], with[s.tokens], s.seconds, s.repeat)
	if s.roundTrip+s.fsync > 0 {
		text += fmt.Sprintf("Added: a round trip of %s between the servers, and %s to each fsync.\n\n", s.roundTrip, s.fsync)
	}
	for _, l := range s.languages {
		text += r.latencies(&l) + r.rates(&l) + r.costs(&l)
	}
	if s.agedStreams() > 0 {
		text += r.sizes()
	}
	return text
}

// contents describes what the stores were filled with.
func (r *agedReport) contents() string {
	s := r.settings
	var parts []string
	if s.agedStreams() > 0 {
		parts = append(parts, fmt.Sprintf("%s streams of %d events", measure.Count(s.streams), cartEvents))
	}
	if slices.ContainsFunc(s.jobs, func(j job) bool { return j.usesOrders() }) {
		parts = append(parts, fmt.Sprintf("%s orders of %d events", measure.Count(s.streams), orderEvents))
	}
	return cmp.Or(strings.Join(parts, " and "), "empty stores")
}

func (r *agedReport) newTable(title string) *measure.Table {
	var stores []string
	for _, c := range r.clusters {
		stores = append(stores, c.name+", "+c.version)
	}
	return measure.NewTable("---:", title, stores...)
}

// row adds a row with a text for each store that has done a job, unless none has.
func (r *agedReport) row(t *measure.Table, title string, j *job, l *language, text func(*agedFigure) string) {
	cells := make([]string, len(r.clusters))
	for i, c := range r.clusters {
		if f := r.of(j, l, c); f.seconds > 0 {
			cells[i] = text(f)
		}
	}
	if strings.Join(cells, "") != "" {
		t.Row(title, cells...)
	}
}

// operations returns how many a figure has: calls, or events for scans and followers.
func (r *agedReport) operations(j *job, f *agedFigure) float64 {
	if j.work == "scan" {
		return float64(f.took.Count) * float64(r.settings.scanned(j))
	}
	return float64(f.took.Count + f.others.Count)
}

func quantiles(h *measure.Histogram) string {
	return fmt.Sprintf("(%s, %s)", measure.Short(h.Quantile(0.5)), measure.Short(h.Quantile(0.99)))
}

// ratios returns the median and the range of the ratios between the turns of the same round.
func ratios(turns, base []float64) string {
	all := make([]float64, len(turns))
	for i := range all {
		all[i] = turns[i] / base[i]
	}
	slices.Sort(all)
	last := len(all) - 1
	return fmt.Sprintf("**%.2f** (%.2f–%.2f)", (all[last/2]+all[len(all)/2])/2, all[0], all[last])
}

// latencies shows the jobs with random arrivals, whose rate is the same for all stores.
func (r *agedReport) latencies(l *language) string {
	jobs := slices.DeleteFunc(slices.Clone(r.settings.jobs), func(j job) bool { return !j.random || !l.can(&j) })
	if len(jobs) == 0 {
		return ""
	}
	t := r.newTable(fmt.Sprintf("%d calls per second: (median, 99th percentile), and the median as a multiple of Postgres's (range)", r.settings.rate))
	for _, j := range jobs {
		base := r.figures[cell{j.name, l.name, postgresName}]
		row := func(title string, series func(*agedFigure) (*measure.Histogram, []float64)) {
			r.row(t, title, &j, l, func(f *agedFigure) string {
				all, medians := series(f)
				if base == nil || base == f || len(medians) == 0 {
					return quantiles(all)
				}
				_, baseMedians := series(base)
				if len(baseMedians) != len(medians) {
					return quantiles(all)
				}
				return quantiles(all) + " " + ratios(medians, baseMedians)
			})
		}
		took := func(f *agedFigure) (*measure.Histogram, []float64) { return &f.took, f.medians }
		if j.work != turn.Mix {
			row(j.title, took)
			continue
		}
		row(j.title+": the reads", took)
		row("the commands", func(f *agedFigure) (*measure.Histogram, []float64) { return &f.others, f.otherMedians })
	}
	return t.String() + "\n"
}

// rates shows how quick the stores are.
func (r *agedReport) rates(l *language) string {
	t := r.newTable(l.title + ": per second (median, 99th percentile), and the median ratio to Postgres (range)")
	for _, j := range r.settings.jobs {
		if j.random {
			continue
		}
		if j.work == "follow" {
			r.row(t, j.title+": delay on the leader", &j, l, func(f *agedFigure) string { return quantiles(&f.took) })
			r.row(t, "the same on the other nodes", &j, l, func(f *agedFigure) string { return quantiles(&f.others) })
			continue
		}
		rate := func(f *agedFigure) float64 { return r.operations(&j, f) / f.seconds }
		r.row(t, j.title, &j, l, func(f *agedFigure) string {
			text := measure.Count(rate(f)) + " " + quantiles(&f.took)
			if base := r.figures[cell{j.name, l.name, postgresName}]; base != nil && base != f && base.took.Count > 0 {
				text += " " + ratios(f.turns, base.turns)
			}
			if f.gaveUp > 0 {
				text += fmt.Sprintf(", gave up: %d", f.gaveUp)
			}
			return text
		})
		if j.work == "decide" && j.newStreams == 1 {
			r.row(t, "their longest wait", &j, l, func(f *agedFigure) string { return measure.Short(f.longest) })
		}
	}
	return t.String() + "\n"
}

// costs shows what the stores need for that.
func (r *agedReport) costs(l *language) string {
	t := r.newTable("µs of processor time for each: the leader + each of the others + the callers; resident memory of each server")
	for _, j := range r.settings.jobs {
		r.row(t, j.title, &j, l, func(f *agedFigure) string {
			if r.operations(&j, f) == 0 {
				return ""
			}
			each, digits := 1e6/r.operations(&j, f), 0
			if j.work == "scan" {
				digits = 1
			}
			return fmt.Sprintf("%.*f + %.*f + %.*f; %d MiB", digits, f.cpu.leader*each, digits, f.cpu.followers*each, digits, f.cpu.clients*each, f.memory)
		})
	}
	return t.String() + "\n"
}

// sizes shows the disk of a server before the first job.
func (r *agedReport) sizes() string {
	t := r.newTable("disk of a server")
	var events, all []string
	for _, c := range r.clusters {
		events = append(events, fmt.Sprintf("%.1f MiB", float64(c.eventBytes)/(1<<20)))
		all = append(all, fmt.Sprintf("%.1f MiB", float64(c.diskBytes)/(1<<20)))
	}
	t.Row("the events: the table, or the packed segments", events...)
	t.Row("everything, with indexes and the log for replication", all...)
	return t.String() + "\n"
}
