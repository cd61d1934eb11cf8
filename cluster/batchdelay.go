package cluster

import "time"

// A Raft entry costs about the same whether it holds one append or many, so larger batches raise throughput.
//
// Clients often append again as soon as they get a response. Without a delay they would split into two alternating
// halves: while the responses to one entry are in transit, the next entry is proposed with the other half. So after an
// entry is applied, the next batch may wait briefly for that entry's clients. The queue backs off from delaying unless
// nearly all of those clients return in time. Entries that overlap (pacer.go) need no delay, because a late client does
// not have to wait for a whole entry.

const (
	// maxBatchDelay caps the base delay of a batch, which is half the latency of the previous entry.
	maxBatchDelay = 2 * time.Millisecond
	// delayPerClient is added to the batch delay for each client, up to maxDelayed clients, because their next appends
	// arrive sequentially.
	delayPerClient = 50 * time.Microsecond
	maxDelayed     = 256
	// maxSkipped caps the backoff: the number of entries proposed without a delay after a delay has timed out.
	maxSkipped = 256
)

// longestDelay returns the maximum time that the next batch waits, given the previous entry's latency and number of
// clients.
func longestDelay(took time.Duration, clients int) time.Duration {
	return min(took/2, maxBatchDelay) + time.Duration(min(clients, maxDelayed))*delayPerClient
}

// batchDelay is a queue's state for holding back a batch until more proposals arrive. The queue's mutex guards it.
type batchDelay struct {
	want    int // number of proposals that the delayed batch waits for; 0 if no batch is delayed
	skip    int // backoff length in entries; doubles each time a delay times out
	skipped int // entries still to be proposed without a delay in the current backoff
}

// delayNext decides whether the next batch waits for the clients of the batch that was just applied. If it returns
// true, the next batch is sent when enough proposals have arrived or when endDelay is called.
func (q *queue) delayNext(applied int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := applied + q.count
	want := all - all/8 // some clients are always late
	switch {
	case q.pacer.timing.gap() > 0 || q.pacer.inFlight > 1:
		return false
	case q.want > 0 || all < 2 || q.count >= want || q.closed:
		return false
	case q.skipped > 0:
		q.skipped--
		return false
	}
	q.want = want
	return true
}

// endDelayLocked ends the delay if enough proposals have arrived for the delayed batch. If it returns true, the caller
// must send the batch.
func (q *queue) endDelayLocked() bool {
	if q.want == 0 || q.count < q.want {
		return false
	}
	q.want = 0
	q.skip = 0
	return true
}

// endDelay ends a batch delay that has timed out and increases the backoff. It reports whether a batch was being
// delayed.
func (q *queue) endDelay() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.want == 0 {
		return false
	}
	q.skip = min(2*q.skip+1, maxSkipped)
	q.want = 0
	q.skipped = q.skip
	return true
}
