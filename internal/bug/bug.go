// Package bug lists mistakes that can be built into a node on purpose, to check that the failure
// tests find them. Only a program built with the tag faults contains them: without it Is is
// constant, and the compiler removes the code that depends on it.
//
// Is may be called from any goroutine.
package bug

// Name is a mistake.
type Name string

// The mistakes. Each is a line or two of wrong code.
const (
	EarlyAck      Name = "early-ack"
	SkipFsync     Name = "skip-fsync"
	StaleReads    Name = "stale-reads"
	StaleRefusals Name = "stale-refusals"
	NoConditions  Name = "no-conditions"
	DoubleRetry   Name = "double-retry"
	SkipAtSegment Name = "skip-at-segment"
	SkipAtLive    Name = "skip-at-live"
	ApplyClock    Name = "apply-clock"
	LostTail      Name = "lost-tail"
	NoReadRound   Name = "no-read-round"
	EarlyCommit   Name = "early-commit"
	SkipGuards    Name = "skip-guards"
	LostRows      Name = "lost-rows"
	StaleRows     Name = "stale-rows"
	OldForms      Name = "old-forms"
	PastRows      Name = "past-rows"
	ShortTimes    Name = "short-times"
	OldNames      Name = "old-names"
	LateErasure   Name = "late-erasure"
	HalfWiped     Name = "half-wiped"
	KeptRows      Name = "kept-rows"
	LateRows      Name = "late-rows"
	LateWorkers   Name = "late-workers"
	ForgottenWork Name = "forgotten-work"
	EarlyTimers   Name = "early-timers"
	KeptStreams   Name = "kept-streams"
	OldStreams    Name = "old-streams"
	KeptBytes     Name = "kept-bytes"
	FirstType     Name = "first-type"
	ChanceKeys    Name = "chance-keys"
)

// Description describes a mistake.
type Description struct {
	Name Name
	Does string
}

// All describes every mistake.
func All() []Description {
	return []Description{
		{EarlyAck, "the leader acknowledges before a majority has the entry"},
		{SkipFsync, "Raft's log is written and never fsynced"},
		{StaleReads, "followers answer linearizable reads from what they have"},
		{NoConditions, "version conditions of appends are not checked"},
		{DoubleRetry, "an append that is sent again is appended again"},
		{SkipAtSegment, "a scan that goes on to the next segment skips its first event"},
		{SkipAtLive, "a follower skips the first event after its history"},
		{ApplyClock, "the state machine takes the time of an event from its own clock"},
		{LostTail, "a node that starts forgets the last entries of Raft's log"},
		{SkipGuards, "guards are not evaluated"},
		{LostRows, "of what a slice folded one record is not written"},
		{StaleRows, "rows are read before they are folded as far as was asked for"},
		{OldForms, "reads give events in the form in which they are stored"},
		{PastRows, "a row of the past lacks the event at its position"},
		{ShortTimes, "a state as of a time lacks the events of that very time"},
		{OldNames, "events whose type an upcast renames are read under their old name"},
		{LateErasure, "a node shows what is erased until it is started again"},
		{HalfWiped, "of what is erased the first payload is not overwritten in the log"},
		{KeptRows, "files of the state that have erased payloads are not replaced"},
		{LateRows, "an answer about rows is folded from events up to the last but one, and named after the last"},
		{LateWorkers, "a worker whose time is up settles an event that another one has"},
		{ForgottenWork, "a group forgets events that came while their stream was busy"},
		{EarlyTimers, "timers fire a second early"},
		{KeptStreams, "reads return the events of deleted streams"},
		{OldStreams, "conditions of appends count deleted events"},
		{KeptBytes, "the data of deleted events stay in the log's files"},
		{FirstType, "what a wait of a process has returned is found only by the first of its types"},
		{ChanceKeys, "the restart of a process has a random id, so later steps have other keys after a restore"},
		{NoReadRound, "a leader answers linearizable reads without asking whether it still leads"},
		{StaleRefusals, "a leader refuses an append for a query condition without asking whether it still leads"},
		{EarlyCommit, "a leader takes entries for committed that its own disk may still lose"},
	}
}
