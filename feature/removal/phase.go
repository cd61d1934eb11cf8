package removal

// This file is the state machine of an erasure on one node. It does no I/O: the Eraser supplies the facts, and does each
// phase's work.
//
// To wipe a payload is to remove it from the files. A wipe permit is the event with which the leader allows that. A
// savepoint is the durable state to which a node returns after a crash.

// phase is what a node is doing for an erasure. Each comment states the invariant that holds when the phase ends.
type phase uint8

const (
	phaseNotStarted phase = iota // the node has not begun a sweep since startup; no erasure is ever in this phase

	// Progress through these phases is derived from the replicated log.
	phaseHide        // no read returns the payloads
	phaseProjections // no active projection depends on the payloads
	phasePermit      // no live node can revert to a snapshot that needs the payloads, and the wipe permit is in the log

	// Each node then wipes its own files in these phases, for all erasures and deletions that the leader has permitted so far.
	phaseSavepoint // a crash cannot revert this node to a state that needs the payloads
	phaseSegments  // no intact segment has the payloads, except for deleted ones that are left to the reclaimer
	phaseRows      // no current state file has values derived from the payloads, except for postponed rows
	phaseRaftLog   // no Raft log file has the payloads
	phaseSnapshot  // the newest snapshot contains no file from before the wipe
	phaseOldFiles  // no older snapshot, copy of the log or download exists
	phaseRepair    // no segment was skipped as corrupt
	phaseArchive   // the archive has no payload, even if this node has uploaded one

	phaseMovedAside // the operator has deleted all earlier data directories
	phaseComplete
)

// phaseTexts has the name of each phase in the API, and what it waits for unless a more specific reason is known. The API
// calls a wipe permit a "release".
var phaseTexts = [...]struct{ name, waiting string }{
	phaseHide:        {"hide", "the node has not applied the erasure yet"},
	phaseProjections: {"projections", "projections are being recomputed"},
	phasePermit:      {"release", "the leader has not released the erasure yet"},
	phaseSavepoint:   {"savepoint", "no savepoint includes the release yet"},
	phaseSegments:    {"segments", "segments are being rewritten"},
	phaseRows:        {"rows", "state files are being rewritten"},
	phaseRaftLog:     {"raft-log", "the Raft log is being compacted"},
	phaseSnapshot:    {"snapshot", "a snapshot is being taken"},
	phaseOldFiles:    {"old-files", "older or downloaded files are still in use"},
	phaseRepair:      {"repair", "a segment is corrupt"},
	phaseArchive:     {"archive", "an archive may still have the payloads"},
	phaseMovedAside:  {name: "moved-aside"},
	phaseComplete:    {name: "complete"},
}

func (p phase) String() string { return phaseTexts[p].name }

// fileSetID identifies a node's set of files. It changes when the node installs a snapshot or fetches a segment, either of
// which may bring payloads back.
type fileSetID struct {
	imageName        string // the directory with the event log and state; installing a snapshot creates a new one
	replacementCount uint64 // increases whenever a segment is replaced or a snapshot is installed
}

// sweepTarget specifies which erased and deleted payloads a node must wipe, and from which set of files.
type sweepTarget struct {
	permittedPosition    uint64 // the erasures and deletions up to this position must be wiped
	minSavepointPosition uint64 // the savepoint of the newest snapshot must include this position before the wipe begins
	lastRaftIndex        uint64 // Raft entries up to this index may contain the payloads
	fileSet              fileSetID
}

// sweep is one pass that wipes erased and deleted payloads from a node's files and the archive.
type sweep struct {
	sweepTarget
	phase                phase
	locallyWipedPosition uint64 // the local files are already free of the payloads that were erased or deleted up to this position
	corruptionErr        error  // names the segments that phaseSegments skipped
	waitReason           error  // why the last attempt did not end the phase
	// postponesDeletedRows means that phaseRows covers only erasures. The sweep then returns to it once it has begun phaseArchive.
	postponesDeletedRows bool
}

// isRewriting reports whether the sweep is in one of its long phases, during which the Eraser does nothing else.
func (s sweep) isRewriting() bool {
	return (s.phase == phaseSegments || s.phase == phaseRows) && s.waitReason == nil
}

// retarget returns the sweep that wipes target. That is s itself if it is still working on the same payloads and files, and
// otherwise a new sweep.
func (s sweep) retarget(target sweepTarget) sweep {
	switch {
	case s.fileSet != target.fileSet: // the new files may contain payloads that were already wiped, so all progress is lost
		return sweep{sweepTarget: target, phase: phaseSavepoint}
	case s.permittedPosition != target.permittedPosition || s.phase == phaseComplete:
		// The files are the same, so what was wiped stays wiped.
		return sweep{sweepTarget: target, phase: phaseSavepoint, locallyWipedPosition: s.locallyWipedPosition}
	}
	return s
}

// afterAttempt returns the state that follows an attempt at the current phase. err is the attempt's result, and
// isCorruption reports whether it names corrupt segments.
func (s sweep) afterAttempt(err error, isCorruption bool) sweep {
	s.waitReason = nil
	switch {
	case s.phase == phaseSegments && isCorruption: // skip the corrupt segment for now, so that it does not delay wiping the other files
		s.phase = phaseRows
		s.corruptionErr = err
	case s.phase == phaseArchive && s.postponesDeletedRows: // the archive is wiped in the background, which may take months
		s.phase = phaseRows
		s.postponesDeletedRows = false
	case err != nil:
		s.waitReason = err
	case s.phase == phaseRepair: // repeat the later phases, because the newest snapshot may still link to the unrepaired segment
		s.phase = phaseRows
		s.corruptionErr = nil
	case s.phase == phaseOldFiles && s.corruptionErr == nil: // the local files are wiped, and no segment awaits a repair
		s.phase = phaseArchive
		s.locallyWipedPosition = s.permittedPosition
	case s.phase == phaseArchive:
		s.phase = phaseComplete
	default:
		s.phase++
	}
	return s
}

// erasureFacts holds the observations from which phaseOf derives a node's progress on one erasure.
type erasureFacts struct {
	erasurePosition       uint64
	isHidden              bool // the node has applied the erasure
	projectionsRecomputed bool // all projections have been recomputed without the erased events
	isPermitted           bool // the node has applied a wipe permit for the erasure
	wipeRecorded          bool // the node has recorded that its current files are wiped
	fileSet               fileSetID
	hasDownloads          bool // the node has files from other nodes that are not installed yet
	archiveWiped          bool // no archive has the payloads
	hasMovedAsideData     bool // an earlier data directory of this node still exists
}

// phaseOf returns an erasure's current phase on this node, which is the first one that is not finished.
func (s sweep) phaseOf(facts erasureFacts) phase {
	isWipedLocally := facts.wipeRecorded || s.fileSet == facts.fileSet && s.locallyWipedPosition >= facts.erasurePosition
	switch {
	case !facts.isHidden:
		return phaseHide
	case !facts.isPermitted && !facts.projectionsRecomputed:
		return phaseProjections
	case !facts.isPermitted:
		return phasePermit
	case !isWipedLocally && (s.fileSet != facts.fileSet || s.permittedPosition < facts.erasurePosition):
		// The sweep that will cover this erasure has not begun.
		return phaseSavepoint
	case !isWipedLocally:
		return s.phase
	case facts.hasDownloads:
		return phaseOldFiles
	case !facts.archiveWiped:
		return phaseArchive
	case facts.hasMovedAsideData:
		return phaseMovedAside
	}
	return phaseComplete
}
