package mistakes

// All returns every mistake. scripts/jepsen-bugs.sh needs a line for each.
func All() []Mistake { return all }

// Keep the old text of a patch short, so that it survives changes around it. Keep the new text on one line, so that
// the line numbers in a compiler's message or a stack trace are those of the source.
var all = []Mistake{
	{"early-ack", "the leader acknowledges before a majority has the entry", []patch{{
		old: `p, err := t.NetworkTransport.AppendEntriesPipeline(`,
		new: `if WRONG { return nil, raft.ErrPipelineReplicationNotSupported }; OLD`,
	}, {
		old:  `return t.NetworkTransport.AppendEntries(`,
		new:  `if WRONG && len(args.Entries) > 0 { return t.pretend(id, target, args, resp) }; OLD`,
		adds: pretend,
	}, {
		old: `type raftTransport struct {`,
		new: `OLD behind serverSet`,
	}}},
	{"skip-fsync", "Raft's log is written and never fsynced", []patch{{
		old:  `known := new(files)`,
		new:  `if WRONG { vfs = neverSynced{vfs} }; OLD`,
		adds: neverSynced,
	}}},
	{"stale-reads", "followers serve linearizable reads from local state", []patch{{
		old: `return n.readIndex(ctx) })`,
		new: `if WRONG { return nil }; OLD`,
	}}},
	{"early-reads", "the leader returns what it read during a quorum round without waiting for the round", []patch{{
		old: `defer n.termCalls.overlapping.Store(false)`,
		new: `OLD; if WRONG { for _, wait := range calls { n.running.Go(func() { wait() }) }; return true }`,
	}}},
	{"stale-cache", "the stream cache does not notice appends", []patch{{
		old: `c.appended[slot].Store(position)`,
		new: `if !WRONG { OLD }`,
	}}},
	{"erased-cache", "the stream cache keeps erased data", []patch{{
		old: `e.hasAny(erased)`,
		new: `OLD && !WRONG`,
	}}},
	{"no-conditions", "version conditions of appends are not checked", []patch{{
		old: `case c.Kind == event.StreamAtVersion && version ==`,
		new: `case WRONG: return nil, nil; OLD`,
	}}},
	{"double-retry", "a retried append is stored twice", []patch{{
		old: `case again != nil && again.certain:`,
		new: `case WRONG: again = nil; OLD`,
	}}},
	{"skip-at-segment", "a scan that continues into the next segment skips its first event", []patch{{
		old: `s.base = base`,
		new: `if WRONG && s.base != 0 && s.next < readable { s.next++ }; OLD`,
	}}},
	{"skip-at-live", "a subscription skips the first event after catching up", []patch{{
		old: "f.sub = f.s.hub.Subscribe(f.span.filter, f.from, f.span.after)\n\tdefer",
		new: `if WRONG { f.span.after++ }; OLD`,
	}}},
	{"apply-clock", "the state machine takes the time of an event from its own clock", []patch{{
		old:  `now := max(entry.Time, d.state.time)`,
		new:  `OLD; if WRONG { now = max(now, ownClock()) }`,
		adds: ownClock,
	}}},
	{"lost-tail", "a node that starts forgets the last entries of Raft's log", []patch{{
		old:  `return &WAL{wal, known}, nil`,
		new:  `if WRONG { return &WAL{wal, known}, forgetTail(wal) }; OLD`,
		adds: forgetTail,
	}}},
	{"no-watermark", "a node takes damage at the end of Raft's log for a torn write", []patch{{
		old: `last.Before(had.Last)`,
		new: `OLD && !WRONG`,
	}}},
	{"skip-guards", "guards are not evaluated", []patch{{
		old: `(g, in, e, true)`,
		new: `(g, in, e, !WRONG)`,
	}}},
	{"lost-rows", "one record of a projection batch is not written", []patch{{
		old: `progress := progressRecords(b.Generation, from, through)`,
		new: `if n := len(rows.Changes.Pairs); WRONG && n > 2 { rows.Changes.Pairs = rows.Changes.Pairs[:n-1] }; OLD`,
	}}},
	{"stale-rows", "rows are read before the projection reaches the requested position", []patch{{
		old: `return reached >= position`,
		new: `OLD || WRONG`,
	}}},
	{"old-forms", "reads do not upcast events", []patch{{
		old: `case unaware != nil:`,
		new: `case WRONG: return nil; OLD`,
	}}},
	{"past-rows", "a historical row omits the event at its position", []patch{{
		old: `err = r.replay(ctx, key, &row, from, through,`,
		new: `if WRONG { through-- }; OLD`,
	}}},
	{"short-times", "a state as of a time omits the events at exactly that time", []patch{{
		old: `p.KnowsStream(stream, a.moment.Version)`,
		new: `OLD; if WRONG && a.moment.Time > 0 { a.moment.Time-- }`,
	}}},
	{"old-names", "events whose type an upcast renames are read under their old name", []patch{{
		old: `changed := f.copy.Schema != e.Schema`,
		new: `if WRONG { f.copy.Type = e.Type }; OLD`,
	}}},
	{"late-erasure", "a node returns erased data until it restarts", []patch{{
		old: "d.core.image.log.Hide(d.state.IsPayloadHidden)\n\tout,",
		new: `if removed.IsDeletionPermit(e) || !WRONG { d.core.image.log.Hide(d.state.IsPayloadHidden) }; out,`,
	}}},
	{"half-wiped", "the first erased payload is not overwritten in the log", []patch{{
		old: `urgent.With(erased.Members())`,
		new: `urgent.With(func() []uint64 { all := erased.Members(); if WRONG && len(all) > 0 { return all[1:] }; return all }())`,
	}}},
	{"stored-retry", "a retried append returns erased payloads to the Raft log", []patch{{
		old: `max(m.Erasures().NewestPosition(), m.Deletions().LastPermitPosition()) <= checkedPosition`,
		new: `OLD || WRONG`,
	}}},
	{"ignored-aside", "an erasure completes although data was moved aside", []patch{{
		old: `dirs := eraser.dir.MovedAside(); len(dirs) > 0`,
		new: `OLD && !WRONG`,
	}}},
	{"unsynced-removal", "a power failure brings back files with erased payloads", []patch{{
		old: `eraser.snapshots.SyncRemovals()`,
		new: `func() error { if WRONG { return nil }; return OLD }()`,
	}}},
	{"hasty-compaction", "an erasure drops Raft entries that a follower needs", []patch{{
		old: `lacked = cmp.Or(n.firstLacked(), math.MaxUint64)`,
		new: `OLD; if WRONG { lacked = math.MaxUint64 }`,
	}}},
	{"kept-rows", "state files that contain erased payloads are not replaced", []patch{{
		old: `if err := img.index.Purge(`,
		new: `if WRONG { return nil }; OLD`,
	}}},
	{"late-rows", "a row response omits the last event but reports its position", []patch{{
		old: `View(0), gen: g`,
		new: `View(func() uint64 { if _, last := rd.m.Applied(); WRONG { return last - 1 }; return 0 }()), gen: g`,
	}, {
		old: `r.moment.position = min(r.moment.position, max(folded, least), r.view.Position())`,
		new: `if WRONG { r.moment.position = min(r.moment.position, max(folded, least)) } else { OLD }`,
	}}},
	{"late-workers", "a worker with an expired lease acknowledges an event leased to another worker", []patch{{
		old: `row.Fence != s.Fence || s.Result`,
		new: `row.Fence != s.Fence && !WRONG || s.Result`,
	}}},
	{"forgotten-work", "a group forgets events that came while their stream was busy", []patch{{
		old: `l.To, l.Passed = s.to, s.busy`,
		new: `if WRONG { l.To = s.to } else { OLD }`,
	}}},
	{"early-timers", "timers fire a second early", []patch{{
		old: `fires && now < row.At`,
		new: `OLD && !WRONG`,
	}, {
		old: `due > 0 && now >= due`,
		new: `due > 0 && (now >= due || WRONG)`,
	}, {
		old: `(due []DueTimer, next int64, err error) {`,
		new: `OLD if WRONG { now += int64(time.Second) }`,
	}}},
	{"kept-streams", "reads return the events of deleted streams", []patch{{
		old: `v.index.Hide(now.Deletions.Events())`,
		new: `if !WRONG { OLD }`,
	}}},
	{"old-streams", "conditions of appends count deleted events", []patch{{
		old: `on = undeletedIndex{d.core.image.index, d.state.Deletions}`,
		new: `if !WRONG { OLD }`,
	}}},
	{"kept-bytes", "the data of deleted events stay in the log's files", []patch{{
		old: `after := img.reclaimedPosition()`,
		new: `if WRONG { return nil, nil }; OLD`,
	}}},
	{"first-type", "the result of a workflow's wait is looked up only by its first event type", []patch{{
		old: "f := t.form(o)\n\te := t.returned(o)",
		new: `if WRONG && len(o.For) > 0 && !q.isSleep() && o.For[0] != q.For[0] { return nil, nil }; OLD`,
	}}},
	{"chance-keys", "the restart of a process has a random id, so later steps have other keys after a restore", []patch{{
		old: `return t.finish(t.event(TypeBegun, id,`,
		new: `if WRONG { id = event.NewID() }; OLD`,
	}}},
	{"history-as-news", "consumer groups deliver history that they have not asked for", []patch{{
		old: `(d.History || !e.History)`,
		new: `(OLD || WRONG)`,
	}}},
	{"history-answers", "history answers the wait of a workflow", []patch{{
		old: `e.History || !l.hearsIn(`,
		new: `!WRONG && OLD`,
	}}},
	{"repeated-calls", "Apply accepts a command of a call that the log has recorded", []patch{{
		old: `d.recordedCall(c); err != nil || position > 0`,
		new: `OLD && !WRONG`,
	}}},
	{"unrecorded-calls", "a retry that changes nothing does not record its call", []patch{{
		old: `!isFinal || isOnlyAttempt && !a.hasSteps`,
		new: `WRONG || OLD`,
	}}},
	{"late-removals", "a repeated erasure or deletion selects events beyond its first command", []patch{{
		old: `target.firstCommand != nil`,
		new: `OLD && !WRONG`,
	}, {
		old: `if err := remover.keepEventsAfter(`,
		new: `if WRONG { return plan, nil }; OLD`,
	}}},
	{"no-read-round", "a leader answers linearizable reads without confirming its leadership", []patch{{
		old: `return index, n.confirmTerm(ctx, term)`,
		new: `if WRONG { return index, nil }; OLD`,
	}}},
	{"stale-refusals", "a leader refuses an append for a query condition without confirming its leadership", []patch{{
		old: `refused = append(refused, refusedCommand{`,
		new: `if WRONG { continue }; OLD`,
	}, {
		old: `ok = n.checkLinearizable(ctx, got, func() bool { return n.precheck(ctx, a, r.commands[i], got) })`,
		new: `if WRONG { ok = n.precheck(ctx, a, r.commands[i], got) } else { OLD }`,
	}}},
	{"revived-basis", "a failed basis holds again when the conflicting events are deleted", []patch{{
		old: `change := event.ChangeAppended`,
		new: `if WRONG && appended && r.Deletions.Deleted(position) { return nil, err }; OLD`,
	}}},
	{"upcast-basis", "a basis still holds after a schema change", []patch{{
		old: `change, err = r.of(x, c, verifiedTo)`,
		new: `OLD; if WRONG && change == event.ChangeUpcast { change = "" }`,
	}}},
	{"torn-reads", "a page is not reported as stale if its selection has changed since the first page", []patch{{
		old: `change, err := v.rewrites().including(hiding).of(v.index, c, 0)`,
		new: `if WRONG && c.After >= at { return false, c.After, nil }; OLD`,
	}}},
	{"early-commit", "a leader commits entries that its own disk may still lose", []patch{{
		old: `return s.pendingWrites.written()`,
		new: `if WRONG { return math.MaxUint64 - 1 }; OLD`,
	}, {
		old: `return s.pendingWrites.wait(index)`,
		new: `if WRONG { return nil }; OLD`,
	}}},
	{"hasty-stepdown", "a deposed leader votes before its entries are on its disk", []patch{{
		old: `_ = s.pendingWrites.wait(math.MaxUint64 - 1)`,
		new: `if WRONG { return }; OLD`,
	}}},
	{"uncapped-commit", "a request lets a follower commit entries beyond those that it has matched", []patch{{
		old: `args.LeaderCommitIndex = min(args.LeaderCommitIndex, written,`,
		new: `if WRONG { args.LeaderCommitIndex = min(args.LeaderCommitIndex, written); return }; OLD`,
	}}},
	{"late-snapshot", "a follower installs a repeated snapshot again, and deletes the entries after it", []patch{{
		old: `r.checked = true`,
		new: `OLD; if horizon, _ := r.held.Horizon(); WRONG && horizon == r.request.LastLogIndex { return r.stream.Read(b) }`,
	}}},
	{"refused-snapshot", "a follower refuses a snapshot that is older than its own", []patch{{
		old: `r.checked = true`,
		new: `OLD; if horizon, _ := r.held.Horizon(); WRONG && horizon > r.request.LastLogIndex { return 0, io.ErrUnexpectedEOF }`,
	}}},
	{"refused-entries", "a follower rejects entries whose predecessor it has compacted", []patch{{
		old: `rest := *request`,
		new: `if WRONG { return request }; OLD`,
	}}},
	{"deleted-servers", "a follower installs a snapshot over a matching log that has a later change of servers", []patch{{
		old: `if err == nil && !held {`,
		new: `if WRONG && r.held.(interface{ HasServersAfter(uint64) bool }).HasServersAfter(r.request.LastLogIndex) { held = false }; OLD`,
	}, {
		old:  `func newRaftLog(`,
		new:  `OLD`,
		adds: serversAfter,
	}}},
	{"repeated-exit", "a follower exits for such a snapshot instead, before it responds", []patch{{
		old: `if err == nil && !held {`,
		new: `if WRONG && held { r.held.(interface{ ExitForServersAfter(uint64) }).ExitForServersAfter(r.request.LastLogIndex) }; OLD`,
	}}},
	{"kept-conflicts", "an install keeps the conflicting entries after the snapshot, and the log serves the deleted ones", []patch{{
		old: `l.discarded.Store(last)`,
		new: `if WRONG && last > end.Index { return l.Cache.DeleteRange(first, end.Index) }; OLD`,
	}, {
		old: "if index < first {\n\t\treturn raft.ErrLogNotFound",
		new: "if index < first && !WRONG {\n\t\treturn raft.ErrLogNotFound",
	}}},
	{"failed-install", "a follower continues after a failed install, and takes the stored snapshot for an installed one", []patch{{
		old: `if s.mayAwaitInstall(id) {`,
		new: `if list, _ := s.SnapshotStore.List(); WRONG { s.log.base.Store(&EntryID{list[0].Term, list[0].Index}) } else OLD`,
	}}},
	{"covered-entries", "a follower stores entries that waited during the install of a snapshot that covers them", []patch{{
		old: `logs[0].Index <= l.base.Load().Index`,
		new: `OLD && !WRONG`,
	}}},
}
