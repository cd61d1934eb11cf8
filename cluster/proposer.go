package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/event"
)

const (
	// entryBytes is the maximum size of a batch of commands in one Raft entry. A larger append gets an entry to itself.
	// Raft has no byte limit on messages, so entryBytes and MaxAppendEntries bound their size.
	entryBytes = 512 << 10
	// overlapBytes bounds the memory and the unwritten bytes in flight: no further batch overlaps batches of this size.
	overlapBytes = 2 << 20
	// queueAppends and queueBytes limit the number and total size of commands waiting to be proposed or forwarded.
	queueAppends = 16 << 10
	queueBytes   = 64 << 20
	// enqueueTimeout bounds the wait for a slot in Raft's internal queue.
	enqueueTimeout = 5 * time.Second
)

// applier is the subset of raft.Raft that a proposer uses.
type applier interface {
	ApplyLog(l raft.Log, timeout time.Duration) raft.ApplyFuture
}

// proposer batches queued proposals into Raft entries on the leader. If a proposal can be sent immediately, the
// caller's goroutine builds the entry. Otherwise awaitEntries or the pacer's timer builds it from the proposals that
// arrived in the meantime. Proposals keep their queue order.
type proposer struct {
	queue *queue
	raft  applier
	stamp func() int64
	stats *metrics
	// diskFull returns an error if appends must be rejected for lack of disk space. It is set before the queue is
	// opened.
	diskFull func() error
	// stripErased is StateMachine.StripErased, or nil. It is set before the queue is opened.
	stripErased func([][]byte, uint64) (uint64, error)
	// roundTrip returns the network time of a commit. It is set before the queue is opened.
	roundTrip func() time.Duration
	latency   wire.Latency // of entries, until they are applied

	sending sync.Mutex // keeps entries in order; acquired before the queue's mutex
	entries chan inFlightEntry
	delay   *time.Timer   // runs while a batch waits for more proposals
	pending atomic.Int32  // entries that Raft has not finished
	done    chan struct{} // closed when awaitEntries has returned
}

// inFlightEntry is an entry that was handed to Raft.
type inFlightEntry struct {
	future raft.ApplyFuture
	batch  []*proposal
	begun  time.Time
}

func newProposer(q *queue, r applier, stamp func() int64, stats *metrics) *proposer {
	p := &proposer{
		queue: q, raft: r, stamp: stamp, stats: stats, diskFull: func() error { return nil },
		roundTrip: func() time.Duration { return 0 },
		entries:   make(chan inFlightEntry, maxOverlap),
		done:      make(chan struct{}),
	}
	q.send = p.send
	q.needsFence = removesPayloads
	p.delay = time.AfterFunc(time.Hour, func() {
		if q.endDelay() {
			p.send()
		}
	})
	p.delay.Stop()
	go p.awaitEntries() // joined by close
	return p
}

// send proposes the next batch as one Raft entry. If the queue is empty, it releases the in-flight slot instead.
func (p *proposer) send() {
	p.sending.Lock()
	defer p.sending.Unlock()
	if err := p.diskFull(); err != nil { // check again, because the queued commands may exceed the reserved disk space
		p.countOverlap("full_disk")
		p.queue.refuseWaiting(err)
	}
	batch := p.queue.nextBatch()
	if batch == nil {
		return
	}
	commands := make([][]byte, len(batch))
	size := 0
	stripped := batch[0].group.stripped
	for i, b := range batch {
		commands[i] = b.command
		size += len(b.command) + 4
		stripped = min(stripped, b.group.stripped)
	}
	if p.stripErased != nil { // an erasure may have been applied while the commands waited
		_, _ = p.stripErased(commands, stripped) // Apply repeats these reads, and reports a failure
	}
	// Allocate a new buffer for each entry, because Raft retains it even after the future resolves.
	entry := event.EncodeEntry(make([]byte, 0, size+32), p.stamp(), commands)
	inFlight := inFlightEntry{batch: batch, begun: time.Now()}
	inFlight.future = p.raft.ApplyLog(raft.Log{Data: entry}, enqueueTimeout)
	p.stats.proposed(len(batch), len(entry))
	p.pending.Add(1)
	p.countOverlap("proposal")
	if slices.ContainsFunc(batch, func(b *proposal) bool { return b.group.fence }) {
		p.countOverlap("removal")
	}
	p.entries <- inFlight // never blocks, because the channel's capacity is the in-flight limit
}

// awaitEntries waits for each in-flight entry in order, starts the next batch and delivers the results. It runs until
// close. If Raft shuts down with an entry unfinished, that future never resolves, and close does not wait for this
// goroutine.
func (p *proposer) awaitEntries() {
	defer close(p.done)
	leading := true
	for entry := range p.entries {
		err := entry.future.Error()
		took := time.Since(entry.begun)
		p.stats.applied(took, err)
		if leading && errors.Is(err, raft.ErrLeadershipLost) {
			p.countOverlap("leader_change")
		}
		leading = err == nil
		p.pending.Add(-1)
		results := entryResults(entry.future, len(entry.batch), err)
		if err == nil {
			p.latency.Record(took)
		}
		p.queue.completed(entry.batch, timing{latency: p.latency.Median(), roundTrip: p.roundTrip(), sync: p.stats.syncs.Median()})
		if p.queue.delayNext(len(entry.batch)) {
			p.delay.Reset(longestDelay(took, len(entry.batch)))
		} else if p.queue.renew() {
			p.send()
		}
		p.queue.finish(entry.batch, results)
	}
}

// countOverlap records if several entries are in flight, so that fault tests can show that they cover this case.
func (p *proposer) countOverlap(at string) {
	if p.pending.Load() > 1 {
		p.stats.overlaps.WithLabelValues(at).Inc()
	}
}

// removesPayloads reports whether applying a proposal can change the result of StateMachine.StripErased. Its group needs
// a fence: a retry in a later entry would otherwise return the payload to the part of the Raft log that the removal keeps.
func removesPayloads(p proposal) bool {
	if !event.IsSystemCommand(p.command) {
		return false
	}
	c, err := event.DecodeCommand(p.command)
	return err == nil && slices.ContainsFunc(c.Append.Events, func(e event.Event) bool {
		return e.Type == event.TypePayloadsErased || e.Type == event.TypeDeletionsReleased
	})
}

// entryResults returns the results of an entry's commands.
func entryResults(f raft.ApplyFuture, commands int, err error) []result {
	if err != nil {
		return sameError(commands, proposeError(err))
	}

	switch response := f.Response().(type) {
	case []event.Outcome:
		if len(response) == commands {
			results := make([]result, commands)
			for i := range results {
				results[i].outcome = response[i]
			}
			return results
		}
		err = fmt.Errorf("%d outcomes for %d commands", len(response), commands)
	case error:
		err = response
	default:
		err = fmt.Errorf("a response of type %T", response)
	}
	return sameError(commands, proposeError(err))
}

// proposeError classifies an error from Raft as retryable or as an unknown outcome. Raft returns the four retryable
// errors only before it writes the entry. Any other error may occur after the write, and a later leader may still
// commit the entry.
func proposeError(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, storage.ErrNoSpace) {
		return &retryError{err}
	}
	return &wire.UnknownError{Cause: err}
}

// close closes the queue and waits for in-flight entries until ctx is done. Callers that are still waiting are released
// when queue.stopped is closed. Raft must still be running.
func (p *proposer) close(ctx context.Context) error {
	p.queue.shut()
	if err := await(ctx, p.queue.idle); err != nil {
		return fmt.Errorf("wait for entries in flight: %w", err)
	}
	close(p.entries)
	<-p.done // wait until all results are delivered
	return nil
}
