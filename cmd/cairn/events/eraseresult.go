package events

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/sleep"
)

// printStarted lists the unfinished workflows that the selected events started, and reports whether the erasure ends
// any. end is the value of --end-processes.
func printStarted(w io.Writer, all *client.StartedProcesses, end bool) bool {
	if all == nil || all.Count == 0 {
		return false
	}
	processes := words.Plural(all.Count, "unfinished workflow", "unfinished workflows")
	if !end {
		fmt.Fprintf(w, "these events started %s, which --end-processes would end\n", processes)
		return false
	}
	fmt.Fprintf(w, "%s will be ended without compensation:\n", processes)
	for _, p := range all.First {
		fmt.Fprintf(w, "  %s %s\n", words.Printable(p.Name), words.Printable(p.Process))
	}
	if more := all.Count - len(all.First); more > 0 {
		fmt.Fprintf(w, "  and %s more\n", words.Thousands(more))
	}
	fmt.Fprintln(w, "  compensation needs the data: to run it, use 'cairn workflow cancel' and let the workflows finish before you erase")
	return true
}

// erasedText describes what an erasure did and what it left. whole is the value of --whole-streams.
func erasedText(e *client.Erasure, whole bool) string {
	var b strings.Builder
	if e.Ended != nil {
		fmt.Fprintf(&b, "ended %s\n", words.Plural(e.Ended.Count, "workflow", "workflows"))
	}
	fmt.Fprintf(&b, "erased the data of %s: no node returns them any more\n", words.Counted(e.Events, "event"))
	b.WriteString(leftText(&client.ErasurePlan{
		Mixed:    e.Mixed,
		Related:  e.Related,
		Shared:   e.Shared,
		Tagged:   e.Tagged,
		MoreLeft: e.MoreLeft,
	}, whole))
	if all := e.Processes; all != nil {
		var names []string
		for _, p := range all.First {
			names = append(names, words.Printable(p.Name+" "+p.Process))
		}
		if more := all.Count - len(names); more > 0 {
			names = append(names, "and "+words.Thousands(more)+" more")
		}
		fmt.Fprintf(&b, "these workflows continue, and are parked if they need the erased data: %s\n", strings.Join(names, ", "))
	}
	return b.String()
}

// erasedRowAdvice explains how to complete or verify an erasure by row.
const erasedRowAdvice = `only an unfinished command on the same machine can select an erased row again; otherwise, instead of --row, pass the positions that "cairn read '$erasures' -o json" lists, without --whole-streams`

// checkVerifiable returns an error if the plan shows that --wait would fail.
func checkVerifiable(f *eraseFlags, p *client.ErasurePlan) error {
	if p.Started == nil {
		return errors.New("nothing was erased: nodes up to release 0.5 cannot verify an erasure; upgrade all nodes, or omit --wait and use --status")
	}
	if f.Row != "" && !f.EndProcesses && p.Started.Count > 0 {
		return fmt.Errorf("nothing was erased: these events started %s; add --end-processes, or let the workflows finish first",
			words.Plural(p.Started.Count, "unfinished workflow", "unfinished workflows"))
	}
	return nil
}

// verifyWithin waits for the erasure e and verifies it, but gives up after limit.
func verifyWithin(ctx context.Context, c *client.Client, limit time.Duration, r client.ErasureRequest, e client.Erasure) (client.Erasure, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	e, err := c.AwaitErasure(ctx, r, e)
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) { // a request may expire just before ctx does
		err = fmt.Errorf("the erasure was not verified within %v; it continues, see 'cairn erase --status %s'", limit, words.Printable(e.ID))
	}
	return e, err
}

// verifiedText states what --wait has verified.
func verifiedText(e *client.Erasure) string {
	const result = "the data is gone from the files listed above, and no selected event, timer or workflow remains\n"
	if len(e.Mixed)+len(e.Related)+len(e.Tagged) > 0 || e.MoreLeft || e.Processes != nil {
		return "verified for the selection only: " + result + "  personal data may remain outside the selection: check what is listed above\n"
	}
	return "verified: " + result
}

// reportProgress prints the changes in a slow erasure's status until ctx ends, because it may be waiting for the operator.
func reportProgress(ctx context.Context, w io.Writer, c *client.Client, id string) {
	last := ""
	for sleep.For(ctx, 10*time.Second) == nil {
		var b strings.Builder
		e, err := c.Erasure(ctx, id)
		writeNodes(&b, &e)
		if err == nil && b.String() != last {
			last = b.String()
			fmt.Fprint(w, last)
		}
	}
}

// awaitErasure implements --wait for the erasure e. It prints e even if verification fails, because the erasure has
// committed.
func awaitErasure(ctx context.Context, a *cli.App, f *eraseFlags, e client.Erasure) error {
	fmt.Fprintf(a.Stderr, "cairn: waiting until the data is gone from all files; to see the progress: cairn erase --status %s\n", words.Printable(e.ID))
	limit := cmp.Or(f.waitLimit, math.MaxInt64/2)
	var verifyErr error
	err := a.WithClientFor(ctx, a.Timeout+limit, func(ctx context.Context, c *client.Client) error {
		var reporting sync.WaitGroup
		defer reporting.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		id := e.ID
		reporting.Go(func() { reportProgress(ctx, a.Stderr, c, id) })
		e, verifyErr = verifyWithin(ctx, c, limit, f.ErasureRequest, e)
		return nil // WithClientFor would describe the timeout as an unresponsive cluster
	})
	err = cmp.Or(err, verifyErr)
	var b strings.Builder
	b.WriteString(erasedText(&e, f.WholeStreams))
	writeNodes(&b, &e)
	if err == nil {
		b.WriteString(verifiedText(&e))
		printIdentifying(&b, e.Identifying)
		fmt.Fprintf(&b, "an erasure does not cover:\n  %s\nfor a signed statement: cairn erase --certificate %s\n", strings.Join(NotCovered, "\n  "), words.Printable(e.ID))
	}
	return cmp.Or(err, a.PrintDone(e, "%s", b.String()))
}
