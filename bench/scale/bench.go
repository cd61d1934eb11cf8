package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"syscall"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// bench is the store of one step. It is not safe for concurrent use.
type bench struct {
	s       *settings
	c       *cluster
	g       *generator
	batches int // number of generated appends in the log
	step    int // index into s.steps
}

// figure is a measurement that is taken at each step and produces table rows.
type figure struct {
	name string
	take func(*bench, context.Context) ([]line, error)
}

// line is the value of one table row at one step.
type line struct{ name, text string }

// figures are listed in execution order. Memory and restarts must directly follow the load. The erasure is last, because
// in release 0.9 it waits for the removal of the data that expired during the load.
var figures = []figure{
	{"appends", (*bench).measureAppends},
	{"memory", (*bench).measureMemory},
	{"restart", (*bench).measureRestart},
	{"disk", (*bench).measureDisk},
	{"reads", (*bench).measureReads},
	{"scan", (*bench).measureScan},
	{"projection", (*bench).measureProjection},
	{"replacement", (*bench).measureReplacement},
	{"erasure", (*bench).measureErasure},
}

func figureNames() []string {
	var names []string
	for _, f := range figures {
		names = append(names, f.name)
	}
	return names
}

type report struct {
	s     *settings
	steps [][]line
}

// takeAll loads the stores of all steps, and then measures them. After a failure, the report has the completed figures.
func takeAll(ctx context.Context, s *settings, progress io.Writer) (*report, error) {
	r := &report{s: s}
	var stores []*bench
	for step, events := range s.steps {
		b, err := openStore(s, step)
		if err == nil {
			err = b.grow(ctx, s.bulkEvents(step), bulkSettings, progress)
		}
		if err == nil {
			err = b.grow(ctx, events, nil, progress)
		}
		if err != nil {
			return r, fmt.Errorf("load %s events: %w", measure.Count(events), err)
		}
		stores = append(stores, b)
	}
	for step, b := range stores {
		lines, err := b.takeFigures(ctx, progress)
		r.steps = append(r.steps, lines)
		if err != nil {
			return r, fmt.Errorf("at %s events: %w", measure.Count(s.steps[step]), err)
		}
		if !s.keep { // makes room for the followers of the next step
			if err := os.RemoveAll(s.storeDir(step)); err != nil {
				return r, err
			}
		}
	}
	return r, nil
}

// takeFigures starts all nodes of the cluster, lets the followers copy the loaded store, and then measures.
func (b *bench) takeFigures(ctx context.Context, progress io.Writer) (all []line, err error) {
	if b.c, err = b.s.clusterOf(b.step, b.s.nodes); err != nil {
		return nil, err
	}
	defer local.End(syscall.SIGTERM, b.c.nodes...)
	fmt.Fprintf(progress, "starting %d nodes with %s events\n", b.s.nodes, measure.Count(b.s.steps[b.step]))
	if err := b.c.start(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(b.define(ctx), b.awaitExpiry(ctx), b.awaitPacked(ctx)); err != nil {
		return nil, err
	}
	for _, f := range figures {
		if !slices.Contains(b.s.figures, f.name) {
			continue
		}
		lines, err := f.take(b, ctx)
		if err != nil {
			return all, fmt.Errorf("%s: %w", f.name, err)
		}
		all = append(all, lines...)
		fmt.Fprintln(progress, measure.Count(b.s.steps[b.step]), lines)
	}
	return all, local.Check(b.c.nodes...)
}

// markdown is the table: a row for each figure, a column for each step.
func (r *report) markdown() string {
	var heads, names []string
	cells := map[string][]string{}
	for i, lines := range r.steps {
		heads = append(heads, measure.Count(r.s.steps[i])+" events")
		for _, l := range lines {
			if cells[l.name] == nil {
				names = append(names, l.name)
				cells[l.name] = make([]string, len(r.steps))
			}
			cells[l.name][i] = l.text
		}
	}
	t := measure.NewTable("---", fmt.Sprintf("%s, %d cores, nodes: %d", runtime.GOOS, runtime.NumCPU(), r.s.nodes), heads...)
	for _, name := range names {
		t.Row(name, cells[name]...)
	}
	return t.String()
}
