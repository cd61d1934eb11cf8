package cluster

import (
	"fmt"
	"io"
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// One real follower faces a scripted leader. Responses are lost, requests arrive late or twice, and the follower crashes at any
// write. The model delivers one request at a time and lets no time pass, so a seed nearly always repeats its run.
func TestFollowerModel(t *testing.T) {
	model{
		seeds: sample.Size(1500, 20_000),
		rare: []string{
			"installs over a conflicting log",
			"snapshots that end before an acknowledged entry",
			"snapshots that end before an acknowledged change of servers",
			"snapshots that end before the follower's own",
			"snapshots that were not downloaded",
			"acknowledged entries that the follower has compacted",
			"requests that waited during an install",
			"installs that failed after storing the snapshot",
			"crashes during an install",
			"repeated requests",
			"starts with a replay",
		},
		run: func(r *modelRun) { newFollowerModel(r).play() },
	}.check(t)
}

// requestFate is what the network does with a request.
type requestFate int

const (
	fateAnswered     requestFate = iota
	fateResponseLost             // the follower handles the request, but the leader gives up
	fateLate                     // the leader gives up, and the request may arrive later
	fateTwice                    // the request is answered, and may arrive again later
)

// followerRequest is an AppendEntries or InstallSnapshot request.
type followerRequest struct {
	entries *raft.AppendEntriesRequest
	install *raft.InstallSnapshotRequest
	stream  []byte // of the install
	repeat  bool   // it has arrived before
}

func (q followerRequest) String() string {
	if q.install != nil {
		return fmt.Sprintf("term %d sends snapshot %d/%d", q.install.Term, q.install.LastLogIndex, q.install.LastLogTerm)
	}
	return describeRequest(q.entries)
}

// describeRequest formats a request for a trace, in which entry 4 of term 2 is 4/2.
func describeRequest(q *raft.AppendEntriesRequest) string {
	return fmt.Sprintf("term %d sends %s after %d/%d, commit %d", q.Term, describeEntries(q.Entries), q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex)
}

func describeEntries(entries []*raft.Log) string {
	if len(entries) == 0 {
		return "no entries"
	}
	first, last := entries[0], entries[len(entries)-1]
	return fmt.Sprintf("%d/%d to %d/%d", first.Index, first.Term, last.Index, last.Term)
}

// claim returns the term of a request, and the entry that a successful response acknowledges.
func (q followerRequest) claim() (term, index uint64) {
	if q.install != nil {
		return q.install.Term, q.install.LastLogIndex
	}
	if n := len(q.entries.Entries); n > 0 {
		return q.entries.Term, q.entries.Entries[n-1].Index
	}
	return q.entries.Term, q.entries.PrevLogEntry
}

// followerModel is one run. The follower's goroutines use it only while the test's goroutine waits for them.
type followerModel struct {
	*modelRun
	wire.Transport // nil; the model is the leader's transport, of which only two methods are called
	leader         *scriptedLeader
	follower       *modelProcess

	fate      requestFate       // of the leader's next request
	underWay  []followerRequest // requests that may still arrive
	failsOpen bool              // the follower cannot open the next snapshot that it has received
	resume    chan struct{}     // not nil while an install waits before storing its snapshot
	healed    bool
}

func newFollowerModel(r *modelRun) *followerModel {
	m := &followerModel{modelRun: r}
	m.leader = newScriptedLeader(r, m)
	m.start(modelDisk{files: crashfs.New()}, false)
	return m
}

func (m *followerModel) play() {
	defer m.stop()
	l := m.leader
	sending := func(fate requestFate) func() {
		return func() {
			m.fate = fate
			l.replicate()
		}
	}
	deck := m.shuffleDeck(
		l.propose, l.propose, l.advanceCommit, l.advanceCommit, l.elect, l.compact, l.compact,
		sending(fateAnswered), sending(fateAnswered), sending(fateResponseLost), sending(fateLate), sending(fateTwice), m.deliverLate,
		m.compactFollower, m.crashSoon, func() { m.failsOpen = m.oneIn(2) },
	)
	for steps := m.between(10, 120); steps > 0 && m.settle(); steps-- {
		anyOf(m.modelRun, deck...)()
	}
	if m.settle() {
		m.heal()
	}
}

// heal ends all faults. The follower must then catch up, without the help of a newer snapshot or another election.
func (m *followerModel) heal() {
	m.note("all faults end")
	m.healed = true
	m.fate = fateAnswered
	m.failsOpen = false
	m.follower.fuse.Store(0)
	l := m.leader
	l.add(raft.LogCommand)
	l.commit = l.last()
	for range 4*l.last() + 10 {
		l.replicate()
		if !m.settle() {
			return
		}
		if applied, _ := m.follower.machine.Applied(); applied == l.last() {
			return
		}
	}
	m.fail("the follower never catches up")
}

func (m *followerModel) start(disk modelDisk, crashes bool) {
	p := openModelProcess(m.modelRun, modelFollowerID, disk, anyOf(m.modelRun, 0, 100))
	if p == nil {
		return
	}
	m.follower = p
	p.machine.logID = "log"
	p.snaps.beforeCommit = m.pauseInstall
	p.snaps.beforeOpen = m.openSnapshot
	if crashes {
		m.crashSoon()
	}
	cfg := p.config(5, &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}})
	cfg.Network = func(wire.Options) (wire.Network, error) {
		return modelNetwork{p: p, transport: modelEndpoint{p: p}}, nil
	}
	go p.serve(cfg, followerMachine{p.machine, m.leader, p})
	synctest.Wait()
}

func (m *followerModel) stop() {
	if m.follower != nil {
		m.follower.kill(0)
	}
}

func (m *followerModel) crashSoon() { m.follower.fuse.Store(int64(m.between(1, 25))) }

func (m *followerModel) pauseInstall(s *storedSnapshot) {
	if s.Received {
		m.resume = make(chan struct{})
		<-m.resume
	}
}

func (m *followerModel) openSnapshot(string) error {
	if !m.failsOpen || m.follower.node.Load() == nil {
		return nil
	}
	m.failsOpen = false
	m.count("installs that failed after storing the snapshot")
	m.note("the follower cannot open the snapshot that it has stored")
	return errInjected
}

func (m *followerModel) compactFollower() {
	p := m.follower
	if m.oneIn(2) {
		p.wal.Rotate()
	}
	n := p.node.Load()
	go func() {
		if !n.gate.enter() { // as in Node.Snapshot, so that Close waits before the log is closed
			return
		}
		defer n.gate.leave()
		if n.waitFuture(p.ctx, func() raft.Future { return n.raft.Snapshot() }) != nil {
			return // it has applied nothing new, or has died
		}
		m.note("the follower takes snapshot %d and compacts its log", p.snapshotEnd())
		if err := n.dropEntries(math.MaxUint64); err != nil && p.alive() {
			m.fail("the follower cannot compact its log: %v", err)
		}
	}()
}

// AppendEntries sends entries of the scripted leader.
func (m *followerModel) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	response, err := m.send(followerRequest{entries: cloneRequest(args)})
	if err == nil {
		*resp = *response.(*raft.AppendEntriesResponse)
	}
	return err
}

// InstallSnapshot offers a snapshot of the scripted leader and sends it. If the follower needs no files, it gets none.
func (m *followerModel) InstallSnapshot(
	_ raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	stream, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	offer := Offer{Snapshot: fmt.Sprintf("%d-%d-1", args.LastLogTerm, args.LastLogIndex)}
	if prepared, _ := m.follower.node.Load().serveOffer(m.follower.ctx, offer); prepared.Ready && m.oneIn(2) {
		m.count("snapshots that were not downloaded")
		clear(stream)
	}
	response, err := m.send(followerRequest{install: args, stream: stream})
	if err == nil {
		*resp = *response.(*raft.InstallSnapshotResponse)
	}
	return err
}

// send gives a request its fate, and returns what the leader learns.
func (m *followerModel) send(q followerRequest) (any, error) {
	if m.fate == fateLate {
		m.underWay = append(m.underWay, q)
		return nil, io.EOF
	}
	result := m.deliver(q)
	switch m.fate {
	case fateTwice:
		q.repeat = true
		m.underWay = append(m.underWay, q)
	case fateResponseLost:
		m.note("the response is lost")
		return nil, io.EOF
	}
	return result.Response, result.Error
}

// takeLate removes any request from those that are under way.
func (m *followerModel) takeLate() (q followerRequest, ok bool) {
	if len(m.underWay) == 0 || m.healed {
		return q, false
	}
	i := m.rng.IntN(len(m.underWay))
	q = m.underWay[i]
	m.underWay = slices.Delete(m.underWay, i, i+1)
	m.count("late requests")
	m.countIf(q.repeat, "repeated requests")
	m.note("the next request is late")
	return q, true
}

func (m *followerModel) deliverLate() {
	if q, ok := m.takeLate(); ok {
		m.deliver(q)
	}
}

// deliver returns the follower's response. If the request starts an install, a late one arrives before the snapshot is stored.
func (m *followerModel) deliver(q followerRequest) raft.RPCResponse {
	p := m.follower
	finish := m.arrive(q)
	if m.resume == nil {
		return finish()
	}

	_, index := q.claim()
	term := p.termAt(index)
	m.count("installs")
	m.countIf(term != 0 && term != q.install.LastLogTerm, "installs over a conflicting log")
	if waiting, ok := m.takeLate(); ok {
		m.count("requests that waited during an install")
		defer m.arrive(waiting)()
	}
	for m.resume != nil { // the waiting request may be another install
		resume := m.resume
		m.resume = nil
		close(resume)
		synctest.Wait()
	}
	m.countIf(!p.alive(), "crashes during an install")
	return finish()
}

// arrive hands a request to the follower, and waits until that can do nothing more. finish returns the response.
func (m *followerModel) arrive(q followerRequest) (finish func() raft.RPCResponse) {
	p, l := m.follower, m.leader
	term, index := q.claim()
	m.note("%v", q)
	first, _ := p.wal.FirstIndex()
	isNeedless := q.install != nil && term == l.term && p.hasOnDisk(index, q.install.LastLogTerm)
	var responses <-chan raft.RPCResponse
	if q.install != nil {
		m.countIf(term == l.term && index < l.promised, "snapshots that end before an acknowledged entry")
		m.countIf(term == l.term && index < l.latest(raft.LogConfiguration, l.promised).Index, "snapshots that end before an acknowledged change of servers")
		m.countIf(term == l.term && index < p.snapshotEnd(), "snapshots that end before the follower's own")
		responses = p.receive(new(*q.install), q.stream)
	} else {
		responses = p.receive(cloneRequest(q.entries), nil)
	}
	synctest.Wait()

	return func() raft.RPCResponse {
		if !p.alive() {
			return raft.RPCResponse{Error: io.EOF}
		}
		if len(responses) == 0 {
			m.fail("the follower does not respond")
			return raft.RPCResponse{Error: io.EOF}
		}
		result := <-responses
		m.note("    %v", describedResponse(result))
		if isNeedless && !succeeded(result) {
			m.fail("the follower does not acknowledge snapshot %d, although it has those entries", index)
		}
		if succeeded(result) && term == l.term {
			// The follower is bound by its response, because it cannot know whether the leader receives it.
			l.promised = max(l.promised, index)
			m.countIf(q.entries != nil && len(q.entries.Entries) > 0 && index < first, "acknowledged entries that the follower has compacted")
		}
		return result
	}
}

// succeeded reports whether a response acknowledges entries or a snapshot, or grants a vote.
func succeeded(result raft.RPCResponse) bool {
	if result.Error != nil {
		return false
	}
	switch response := result.Response.(type) {
	case *raft.AppendEntriesResponse:
		return response.Success
	case *raft.InstallSnapshotResponse:
		return response.Success
	case *raft.RequestVoteResponse:
		return response.Granted
	case *raft.RequestPreVoteResponse:
		return response.Granted
	}
	return true
}

// describedResponse formats a response for a trace.
type describedResponse raft.RPCResponse

func (d describedResponse) String() string {
	switch {
	case d.Error != nil:
		return "failed: " + d.Error.Error()
	case succeeded(raft.RPCResponse(d)):
		return "accepted"
	}
	return "rejected"
}

// settle restarts the follower if it has died, checks the invariants, and reports whether the run may continue.
func (m *followerModel) settle() bool {
	synctest.Wait()
	for !m.failed() && !m.follower.alive() {
		m.count("crashes")
		m.start(m.follower.remains, !m.healed && m.oneIn(4))
	}
	if !m.failed() {
		m.checkEntries()
		m.checkServers()
	}
	return !m.failed()
}

func (m *followerModel) checkEntries() {
	p, l := m.follower, m.leader
	n := p.node.Load()
	first, _ := p.wal.FirstIndex()
	if !p.hasOnDisk(l.promised, l.log[l.promised].Term) || first > p.snapshotEnd()+1 {
		m.fail("the follower has lost entries up to %d, which it had acknowledged", l.promised)
	}
	var e raft.Log
	if last := n.raft.LastIndex(); last > 0 && n.leaderTransport.Log.GetLog(last, &e) != nil {
		m.fail("Raft remembers entry %d, which it cannot read", last)
	}
	for index := uint64(1); index <= p.snapshotEnd(); index++ {
		if n.cache.GetLog(index, &e) == nil && e.Term != l.log[index].Term {
			m.fail("the follower's log serves an entry %d that differs from the committed one", index)
		}
	}
}

// checkServers compares Raft's configuration with the one that it would have after a restart.
func (m *followerModel) checkServers() {
	p := m.follower
	servers := p.snaps.current().Meta.Configuration.Servers
	last, _ := p.wal.LastIndex()
	for index := p.snapshotEnd() + 1; index <= last; index++ {
		var e raft.Log
		if p.wal.GetLog(index, &e) == nil && e.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(e.Data).Servers
		}
	}
	if known := membership.Servers(p.node.Load().raft); !slices.Equal(known, servers) {
		m.fail("Raft has the servers %v, but the follower's disk has %v", known, servers)
	}
}

// followerMachine checks that it receives exactly the committed commands, in order.
type followerMachine struct {
	*memMachine
	leader  *scriptedLeader
	process *modelProcess
}

func (m followerMachine) ApplyBatch(entries []*raft.Log) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.leader
	for _, e := range entries {
		switch {
		case !m.process.alive():
		case e.Index > l.commit || e.Term != l.log[e.Index].Term:
			l.fail("the follower applies entry %d/%d, which is not committed", e.Index, e.Term)
		case e.Type != raft.LogCommand || e.Index <= m.index:
		case l.latest(raft.LogCommand, e.Index-1).Index != m.index:
			l.fail("the follower skips a command before entry %d", e.Index)
		default:
			m.index = e.Index
		}
	}
	return make([]any, len(entries))
}
