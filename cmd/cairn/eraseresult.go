package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"cairn/client"
)

// printStarted lists the unfinished workflows that the selected events started, and reports whether the erasure ends
// any. end is the value of --end-processes.
func printStarted(w io.Writer, all *client.StartedProcesses, end bool) bool {
	if all == nil || all.Count == 0 {
		return false
	}
	processes := plural(all.Count, "unfinished process", "unfinished processes")
	if !end {
		fmt.Fprintf(w, "these events started %s, which --end-processes would end\n", processes)
		return false
	}
	fmt.Fprintf(w, "%s will be ended without compensation:\n", processes)
	for _, p := range all.First {
		fmt.Fprintf(w, "  %s %s\n", printable(p.Name), printable(p.Process))
	}
	if more := all.Count - len(all.First); more > 0 {
		fmt.Fprintf(w, "  and %s more\n", thousands(more))
	}
	fmt.Fprintln(w, "  compensation needs the data: to run it, use 'cairn process cancel' and let the processes finish before you erase")
	return true
}

// erasedText describes what an erasure did and what it left. whole is the value of --whole-streams.
func erasedText(e *client.Erasure, whole bool) string {
	var b strings.Builder
	if e.Ended != nil {
		fmt.Fprintf(&b, "ended %s\n", plural(e.Ended.Count, "process", "processes"))
	}
	fmt.Fprintf(&b, "erased the data of %s: no node returns them any more\n", counted(e.Events, "event"))
	b.WriteString(leftText(&client.ErasurePlan{Mixed: e.Mixed, Related: e.Related, Tagged: e.Tagged, MoreLeft: e.MoreLeft}, whole))
	if all := e.Processes; all != nil {
		var names []string
		for _, p := range all.First {
			names = append(names, printable(p.Name+" "+p.Process))
		}
		if more := all.Count - len(names); more > 0 {
			names = append(names, "and "+thousands(more)+" more")
		}
		fmt.Fprintf(&b, "these processes continue, and are parked if they need the erased data: %s\n", strings.Join(names, ", "))
	}
	return b.String()
}

// awaitErasure implements --wait for the erasure e, which was made from plan. It prints e even if verification fails,
// because the erasure has committed.
func (a *app) awaitErasure(ctx context.Context, f *eraseFlags, plan *client.ErasurePlan, e client.Erasure) error {
	if e.Whole == nil { // the response to a retried request omits these fields
		e.Whole = plan.Whole
	}
	if !f.EndProcesses && plan.Started.Count > 0 {
		e.Started = cmp.Or(e.Started, plan.Started)
	}
	status := "cairn erase --status " + printable(e.ID)
	fmt.Fprintf(a.stderr, "cairn: waiting until the data is gone from all files; to see the progress: %s\n", status)
	limit := cmp.Or(f.waitLimit, math.MaxInt64/2)
	var failed error
	err := a.clientFor(ctx, limit, func(ctx context.Context, c *client.Client) error {
		if e, failed = c.AwaitErasure(ctx, f.ErasureRequest, e); failed != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			failed = fmt.Errorf("the erasure was not verified within %v; it continues, see '%s'", limit, status)
		}
		return nil // clientFor would describe the timeout as an unresponsive cluster
	})
	err = cmp.Or(err, failed)
	var b strings.Builder
	b.WriteString(erasedText(&e, f.WholeStreams))
	if err != nil {
		writeNodes(&b, &e)
	} else {
		b.WriteString("verified: the data is gone from all files, and no selected event, timer or process remains\n")
		printIdentifying(&b, e.Identifying)
		fmt.Fprintf(&b, "an erasure does not cover:\n  %s\nfor a signed statement: cairn erase --certificate %s\n", strings.Join(notCovered, "\n  "), printable(e.ID))
	}
	return cmp.Or(err, a.printDone(e, "%s", b.String()))
}
