package group

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"cairn/event"
)

const (
	modelLease    = 10 * second
	modelAttempts = 3
)

var modelKeys = []string{"a", "b", "c"}

// queue models the events with one ordering key. The real code stores only where the unacknowledged events begin, but the model
// lists them all.
type queue struct {
	open           []uint64 // positions of the unacknowledged events, up to the group's cursor
	held           int      // number of open events that are leased
	fence          uint64
	due            int64
	attempts, lost uint32 // counters of the first unacknowledged event
	parked         bool
}

// model performs random leader, worker and operator actions, including stale and invalid ones, and predicts their outcomes.
type model struct {
	*node
	random *rand.Rand
	keys   []string // event keys by position
	queues map[string]*queue
	at     uint64         // the group's cursor
	seen   map[string]int // number of occurrences of each outcome
}

// Events with the same ordering key are leased to one worker at a time and finished in order, and no event is lost.
func TestRules_Model(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &model{
				node:   newNode(t, `{"lease":"10s","attempts":3}`),
				random: rand.New(rand.NewPCG(seed, 0)), keys: []string{"", ""}, queues: map[string]*queue{}, at: 1, seen: seen,
			}
			for _, key := range modelKeys {
				m.queues[key] = &queue{}
			}
			for range 30 {
				m.keys = append(m.keys, modelKeys[m.random.IntN(len(modelKeys))])
			}
			for range 300 {
				switch key, n := modelKeys[m.random.IntN(len(modelKeys))], m.random.IntN(10); {
				case n < 4:
					m.propose(key)
				case n < 8:
					m.answer(key)
				default:
					m.now += m.random.Int64N(12) * second
				}
				m.compare()
			}
		})
	}
	for _, result := range []string{"lease", "done", "retry", "park", "extend", "expired", "redo", "drop"} {
		if seen[result+" true"] == 0 || seen[result+" false"] == 0 {
			t.Errorf("%s was not both accepted and refused: %v", result, seen)
		}
	}
}

// propose leases the next events of a key, and moves the cursor past a few more.
func (m *model) propose(key string) {
	q := m.queues[key]
	l := event.Leased{Begin: m.group().Begin, From: m.at, To: min(m.at+m.random.Uint64N(4), uint64(len(m.keys)-1))}
	events := slices.Clone(q.open)
	for position := l.From + 1; position <= l.To; position++ {
		if other := m.keys[position]; other == key {
			events = append(events, position)
		} else if !slices.Contains(l.Passed, other) {
			l.Passed = append(l.Passed, other)
		}
	}
	if len(events) == 0 {
		return
	}
	count := 1 + m.random.IntN(min(3, len(events)))
	k := event.KeyLeased{Key: key, Positions: events[:count], Attempt: q.attempts + 1, More: count < len(events)}
	want := len(q.open) == 0 || !q.parked && m.now >= q.due
	switch m.random.IntN(12) { // sometimes simulate a stale leader
	case 0:
		l.From, want = l.From-1, false
	case 1:
		k.Attempt, want = k.Attempt+1, false
	case 2:
		if before := slices.Index(m.keys, key); uint64(before) < events[0] {
			k.Positions, want = []uint64{uint64(before)}, false
		}
	}
	l.Keys = []event.KeyLeased{k}
	m.seen[fmt.Sprint("lease ", want)]++
	if got := m.lease(l); got != want {
		m.t.Fatalf("%+v for %+v at %d: got %t, want %t", l, q, m.now, got, want)
	}
	if !want {
		return
	}
	for ; m.at < l.To; m.at++ {
		passed := m.queues[m.keys[m.at+1]]
		if len(passed.open) == 0 {
			passed.due = m.now
		}
		passed.open = append(passed.open, m.at+1)
	}
	if q.held > 0 {
		q.lost++
	}
	q.held, q.fence, q.due, q.attempts = count, m.position, m.now+modelLease, k.Attempt
}

// answer sends a result for an event of a key, usually for the first unacknowledged event and with the correct fencing token.
func (m *model) answer(key string) {
	q := m.queues[key]
	results := []string{event.ResultDone, event.ResultRetry, event.ResultRetry, event.ResultPark, event.ResultExtend, event.ResultExpired, event.ResultRedo, event.ResultDrop}
	r := event.Result{Key: key, Position: uint64(slices.Index(m.keys, key)), Fence: max(q.fence, 1), Result: results[m.random.IntN(len(results))]}
	if n := max(0, m.random.IntN(8)-5); n < len(q.open) {
		r.Position = q.open[n]
	}
	if r.Position > m.at {
		return
	}
	if m.random.IntN(8) == 0 {
		r.Fence--
	}
	if m.random.IntN(3) == 0 {
		r.In = new(m.random.Int64N(20) * second)
	}
	var want event.SettleStatus
	if r.Result == event.ResultRedo || r.Result == event.ResultDrop {
		want = q.fromPerson(&r, m.now)
	} else {
		want = q.fromWorker(&r, m.now)
	}
	m.seen[fmt.Sprint(r.Result, " ", want == event.SettleOK)]++
	m.settle(want, r)
}

func (q *queue) fromWorker(r *event.Result, now int64) event.SettleStatus {
	place := slices.Index(q.open, r.Position)
	isLastAttempt := q.attempts >= modelAttempts
	switch {
	case place < 0:
		return event.AlreadySettled
	case place >= q.held || r.Fence != q.fence:
		return event.LeaseLost
	case r.Result == event.ResultExtend:
		q.due = max(q.due, now+modelLease, now+*cmp.Or(r.In, new(int64)))
	case r.Result == event.ResultRetry && place > 0:
		q.held = place
	case place > 0, r.Result == event.ResultExpired && (now < q.due || !isLastAttempt):
		return event.LeaseLost
	case r.Result == event.ResultDone:
		q.next(now)
	case r.Result == event.ResultRetry && r.In != nil:
		q.held, q.due, q.attempts = 0, now+*r.In, q.attempts-1
	case r.Result == event.ResultRetry && !isLastAttempt:
		q.held, q.due = 0, now+second<<(max(q.attempts-q.lost, 1)-1)
	default:
		q.held, q.parked = 0, true
	}
	return event.SettleOK
}

func (q *queue) fromPerson(r *event.Result, now int64) event.SettleStatus {
	place := slices.Index(q.open, r.Position)
	isParked := q.parked && place == 0
	isPausing := !q.parked && place >= 0 && q.held == 0 && q.due > now
	switch {
	case r.Result == event.ResultDrop && isParked:
		q.next(now)
	case r.Result == event.ResultRedo && (isParked || isPausing):
		*q = queue{open: q.open, fence: q.fence, due: now}
	default:
		return event.AlreadySettled
	}
	return event.SettleOK
}

// next removes the first unacknowledged event from the queue.
func (q *queue) next(now int64) {
	if q.held > 1 { // the worker has also leased the next event
		*q = queue{open: q.open[1:], held: q.held - 1, fence: q.fence, due: q.due, attempts: 1}
	} else {
		*q = queue{open: q.open[1:], fence: q.fence, due: now}
	}
}

// compare checks the stored records against the model.
func (m *model) compare() {
	if got := m.cursor(); got != m.at {
		m.t.Fatalf("the cursor is at %d, want %d", got, m.at)
	}
	for position := uint64(2); position <= m.at; position++ {
		key := m.keys[position]
		if got, want := m.isOpen(key, position), slices.Contains(m.queues[key].open, position); got != want {
			m.t.Fatalf("event %d is open: %t, want %t", position, got, want)
		}
	}
	var due, wantDue []Due
	var rows, wantRows []string
	var wantParked []uint64
	for _, key := range modelKeys {
		switch q := m.queues[key]; {
		case len(q.open) == 0:
			continue
		case q.parked:
			wantParked = append(wantParked, q.open[0])
		default:
			wantDue = append(wantDue, Due{ID{Key: key}, q.due})
		}
		wantRows = append(wantRows, key)
	}
	slices.Sort(wantParked)
	slices.SortStableFunc(wantDue, func(a, b Due) int { return cmp.Compare(a.At, b.At) })
	err := cmp.Or(EachDue(m.records, m.group(), Span{Until: math.MaxInt64}, func(d Due) (bool, error) {
		due = append(due, d)
		return true, nil
	}), EachRow(m.records, m.group(), func(id ID, _ *Row) (bool, error) {
		rows = append(rows, id.Key)
		return true, nil
	}))
	if err != nil || !slices.Equal(due, wantDue) || !slices.Equal(rows, wantRows) {
		m.t.Fatalf("due are %v, want %v; rows have %v, want %v: %v", due, wantDue, rows, wantRows, err)
	}
	if got := m.parked(); !slices.Equal(got, wantParked) {
		m.t.Fatalf("parked are %v, want %v", got, wantParked)
	}
}
