package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/event"
)

const (
	// entryBytes is the size up to which an entry is filled. A single larger append is
	// an entry by itself. Raft does not limit the bytes of a message, so this
	// and MaxAppendEntries do.
	entryBytes = 512 << 10
	// entriesInFlight is how many entries are proposed but not yet applied. With two, each entry would be
	// half as large, and its fixed cost paid twice as often.
	entriesInFlight = 1
	// queueAppends and queueBytes bound what may wait to be proposed or forwarded.
	queueAppends = 16 << 10
	queueBytes   = 64 << 20
	// enqueueTimeout bounds the wait for a place in Raft's own queue, which has
	// more places than entries may be in flight.
	enqueueTimeout = 5 * time.Second
)

// applier is what a proposer needs of Raft.
type applier interface {
	ApplyLog(l raft.Log, timeout time.Duration) raft.ApplyFuture
}

// proposer turns the proposals of its queue into entries of Raft's log, on the leader. A caller whose
// proposal may leave at once makes the entry itself; the goroutine that waits for entries makes the
// next one from the proposals that have come meanwhile. Entries are proposed in the order in which
// groups were put into the queue.
type proposer struct {
	queue *queue
	raft  applier
	stamp func() int64
	stats *metrics
	// diskFull returns why appends are to be refused now, or nil. It is set before the queue is opened.
	diskFull func() error

	sending sync.Mutex // keeps the order of entries; taken before the queue's
	entries chan inFlightEntry
	delay   *time.Timer   // runs while a batch waits for more proposals
	done    chan struct{} // closed when the goroutine has ended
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
		entries: make(chan inFlightEntry, q.maxInFlight),
		done:    make(chan struct{}),
	}
	q.send = p.send
	p.delay = time.AfterFunc(time.Hour, func() {
		if q.endDelay() {
			p.send()
		}
	})
	p.delay.Stop()
	go p.awaitEntries() // joined by close
	return p
}

// send proposes the next batch as one entry. If nothing waits, one batch less is in flight.
func (p *proposer) send() {
	p.sending.Lock()
	defer p.sending.Unlock()
	if full := p.diskFull(); full != nil { // there may be more in the queue than the reserve can take
		p.queue.refuseWaiting(full)
	}
	batch := p.queue.nextBatch()
	if batch == nil {
		return
	}
	commands, size := make([][]byte, len(batch)), 0
	for i, b := range batch {
		commands[i] = b.command
		size += len(b.command) + 4
	}
	// A new slice each time: Raft keeps it, even after the future has returned.
	entry := event.EncodeEntry(make([]byte, 0, size+32), p.stamp(), commands)
	f := inFlightEntry{batch: batch, begun: time.Now()}
	f.future = p.raft.ApplyLog(raft.Log{Data: entry}, enqueueTimeout)
	p.stats.proposed(len(batch), len(entry))
	p.entries <- f // never blocks: it has room for all that may be in flight
}

// awaitEntries waits for entries, in order, until close. The future of an entry that Raft had not
// finished when it was shut down never returns; close does not wait for it then.
func (p *proposer) awaitEntries() {
	defer close(p.done)
	for f := range p.entries {
		err := f.future.Error()
		took := time.Since(f.begun)
		p.stats.applied(took, err)
		results := entryResults(f.future, len(f.batch), err)
		if p.queue.delayNext(len(f.batch)) {
			p.delay.Reset(longestDelay(took, len(f.batch)))
		} else {
			p.send()
		}
		p.queue.finish(f.batch, results)
	}
}

// entryResults returns the results of an entry's commands.
func entryResults(f raft.ApplyFuture, commands int, err error) []result {
	if err == nil {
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
	}
	return sameError(commands, proposeError(err))
}

// proposeError says what an error of Raft means for an entry. Raft returns these
// four only before it has written the entry. It may return all others afterwards,
// and another leader may still commit an entry that was written.
func proposeError(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, storage.ErrNoSpace) {
		return &retryError{err}
	}
	return &wire.UnknownError{Cause: err}
}

// close shuts the queue and waits for the entries in flight, as long as ctx allows. Callers that
// still wait afterwards are released when queue.stopped is closed. Raft must still run.
func (p *proposer) close(ctx context.Context) error {
	p.queue.shut()
	if err := await(ctx, p.queue.idle); err != nil {
		return fmt.Errorf("wait for entries in flight: %w", err)
	}
	close(p.entries)
	<-p.done // all results are set
	return nil
}
