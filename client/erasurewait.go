package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ErrErasureIncomplete is wrapped by the error of [Client.AwaitErasure] if data or workflows remain.
var ErrErasureIncomplete = errors.New("the erasure is incomplete")

// maxErasureStreams is the maximum number of streams that nodes accept in one erasure request.
const maxErasureStreams = 100

// maxWholeStreams is the length at which nodes truncate Erasure.Whole.
const maxWholeStreams = 1_000

// errOldVerifier is the cause of a failed verification if an older node handled one of the requests.
var errOldVerifier = fmt.Errorf("nodes up to release 0.5 cannot verify an erasure, so upgrade all nodes: %w", errors.ErrUnsupported)

// unverified returns the error for an erasure whose result could not be checked.
func unverified(cause error) error {
	return fmt.Errorf("the erasure has committed, but was not verified: %w", cause)
}

// AwaitErasure waits until the payloads are gone from the files of every node and from the archive, and then verifies
// the result by planning r again. e is what [Client.Erase] returned for r. AwaitErasure returns e with its latest known
// progress, even after an error. It waits for nodes that are down, so give ctx a deadline.
//
// The error wraps [ErrErasureIncomplete] if r selects events or timers that have data, if a workflow that the events
// started has not ended, or if a retention lock keeps the payloads in the archive. Nodes up to release 0.5 do not
// report such workflows, so verification fails with [errors.ErrUnsupported] if one of them responds. It also does so
// for a row with 1,000 or more whole streams.
func (c *Client) AwaitErasure(ctx context.Context, r ErasureRequest, e Erasure) (Erasure, error) {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		now, err := c.Erasure(ctx, e.ID)
		if err != nil {
			return e, err
		}
		e.Gone = now.Gone
		e.Nodes = now.Nodes
		e.Statement = now.Statement
		if e.Gone || !lockedUntil(&e).IsZero() {
			return e, c.verifyErasure(ctx, r, &e)
		}
		if err := sleep(ctx, pause); err != nil {
			return e, err
		}
	}
}

// lockedUntil returns when the archive's last retention lock on the payloads expires. It returns the zero time if there
// is no lock, or if a node still has the payloads in its own files.
func lockedUntil(e *Erasure) time.Time {
	locks := []time.Time{{}}
	for _, n := range e.Nodes {
		if !n.Gone {
			return time.Time{}
		}
		if n.Archive != nil {
			locks = append(locks, n.Archive.KeptUntil)
			for _, earlier := range n.Archive.EarlierLogs() {
				locks = append(locks, earlier.KeptUntil)
			}
		}
	}
	return slices.MaxFunc(locks, time.Time.Compare)
}

// verifyErasure returns an error that describes what remains of r's selection, or nil if nothing does.
func (c *Client) verifyErasure(ctx context.Context, r ErasureRequest, e *Erasure) error {
	selections := []ErasureRequest{r}
	if r.Row != "" { // an erased row no longer leads to its streams
		for streams := range slices.Chunk(e.Whole, maxErasureStreams) {
			selections = append(selections, ErasureRequest{Streams: streams})
		}
	}
	var remains []string
	running := 0
	if e.Started != nil && r.Row != "" { // nor does it lead to its workflows
		running = e.Started.Count
	}
	for _, selection := range selections {
		p, err := c.PlanErasure(ctx, selection)
		if err != nil {
			return unverified(err)
		}
		if p.Started == nil {
			return unverified(errOldVerifier)
		}
		running = max(running, p.Started.Count)
		if p.Events > 0 {
			remains = append(remains, fmt.Sprintf("events or timers still have data (%d, from position %d), so stop their writer and erase them", p.Events, p.First))
			break
		}
	}
	if running > 0 {
		remains = append(remains, fmt.Sprintf("workflows that the events started are unfinished (%d), so end them", running))
	}
	if !e.Gone {
		remains = append(remains, "a retention lock keeps the data in the archive until "+lockedUntil(e).UTC().Format(time.RFC3339))
	}
	if len(remains) > 0 {
		return fmt.Errorf("%w: %s", ErrErasureIncomplete, strings.Join(remains, "; "))
	}
	if r.Row != "" && e.Started == nil {
		return unverified(errOldVerifier)
	}
	if r.Row != "" && len(e.Whole) >= maxWholeStreams {
		return unverified(fmt.Errorf("nodes list only %d streams of a row, so check the others with a dry run by stream: %w", maxWholeStreams, errors.ErrUnsupported))
	}
	return nil
}
