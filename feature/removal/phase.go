package removal

// This file is the state machine of an erasure on one node. It does no I/O: eraser.go supplies the facts, and
// sweep.go does each phase's work.

// phase is what a node is doing for an erasure. Each comment states the invariant that holds when the phase ends.
type phase uint8

const (
	// The log determines these phases.
	phaseHide        phase = iota // no read returns the payloads
	phaseProjections              // no live projection depends on them
	phaseRelease                  // no live node can revert to a snapshot that needs them

	// A sweep goes through these phases, for all released erasures and deletions together.
	phaseSavepoint // a crash cannot revert this node to before the release
	phaseSegments  // no intact segment has the payloads
	phaseRows      // no current state file has values derived from them
	phaseRaftLog   // no Raft log file has them
	phaseSnapshot  // the newest snapshot has none of the older files
	phaseOldFiles  // no older snapshot, image or download exists
	phaseRepair    // no segment was skipped as corrupt
	phaseArchive   // the archive has no payload, even if this node has uploaded one

	phaseMovedAside // the operator has deleted all earlier data directories
	phaseComplete
)

// phases has the name of each phase in the API, and what it waits for unless a more specific reason is known.
var phases = [...]struct{ name, waiting string }{
	phaseHide:        {"hide", "the node has not applied the erasure yet"},
	phaseProjections: {"projections", "projections are being recomputed"},
	phaseRelease:     {"release", "the leader has not released the erasure yet"},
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

func (p phase) String() string { return phases[p].name }

// files identifies a node's set of files. It changes when the node installs a snapshot or fetches a segment, either of
// which may bring payloads back.
type files struct {
	image    string
	replaced uint64 // fsm.Storage.Replaced
}

// target is what a sweep must remove, and from where.
type target struct {
	through, since uint64 // the results of fsm.Storage.Removable
	index          uint64 // Raft entries up to this index may contain the payloads
	files          files
}

// sweep is one pass over a node's files and the archive. The zero value has not started.
type sweep struct {
	target
	phase   phase
	clean   uint64 // position up to which this sweep or an earlier one has cleaned the same local files
	corrupt error  // names the segments that phaseSegments skipped
	waiting error  // why the last attempt did not end the phase
}

// toward returns the sweep that reaches t: s if it is still valid, and otherwise a new one.
func (s sweep) toward(t target) sweep {
	switch {
	case s.files != t.files:
		return sweep{target: t, phase: phaseSavepoint}
	case s.through != t.through || s.phase == phaseComplete:
		return sweep{target: t, phase: phaseSavepoint, clean: s.clean}
	}
	return s
}

// after returns the state that follows an attempt at the current phase. corrupt reports whether err names corrupt segments.
func (s sweep) after(err error, corrupt bool) sweep {
	s.waiting = nil
	switch {
	case s.phase == phaseSegments && corrupt: // a corrupt segment must not keep the payloads in all other files
		s.phase, s.corrupt = phaseRows, err
	case err != nil:
		s.waiting = err
	case s.phase == phaseRepair: // the newest snapshot may link to the segment as it was before
		s.phase, s.corrupt = phaseRows, nil
	case s.phase == phaseOldFiles && s.corrupt == nil:
		s.phase, s.clean = phaseArchive, s.through
	case s.phase == phaseArchive:
		s.phase = phaseComplete
	default:
		s.phase++
	}
	return s
}

// facts is what a node knows about one erasure, apart from its sweep.
type facts struct {
	position                   uint64
	hidden, refolded, released bool
	noted                      bool // the node has durably recorded a complete sweep of its current files
	files                      files
	downloading                bool // it has files from other nodes that are not installed yet
	archived                   bool // no archive has the payloads
	movedAside                 bool
}

// phaseOf returns the first phase whose invariant does not hold for an erasure.
func (s sweep) phaseOf(f facts) phase {
	clean := f.noted || s.files == f.files && s.clean >= f.position
	switch {
	case !f.hidden:
		return phaseHide
	case !f.released && !f.refolded:
		return phaseProjections
	case !f.released:
		return phaseRelease
	case !clean && (s.files != f.files || s.through < f.position):
		return phaseSavepoint
	case !clean:
		return s.phase
	case f.downloading:
		return phaseOldFiles
	case !f.archived:
		return phaseArchive
	case f.movedAside:
		return phaseMovedAside
	}
	return phaseComplete
}
