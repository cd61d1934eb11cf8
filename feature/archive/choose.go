package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/event"
)

// A log is live from its start until it is replaced by a related log that started after its last event or heartbeat.
// Logs that ran concurrently do not replace each other: one is a copy, and only the operator knows which. The operator
// says so by adopting a log, which then replaces the earlier logs that have been silent since.
//
//	A  ----------|                  A was lost, and B was restored from it. B replaces A.
//	B              |-------------   C was restored from B while B kept running. Only B is live before C starts; afterwards both are.
//	C                    |---|      C may be a copy of B, so its erasures and token revocations apply to neither B nor A.

// relatives returns the other archives that share events with l, excluding manual backups.
func (s *Survey) relatives(l *Summary) []*Summary {
	return slices.DeleteFunc(slices.Clone(s.Logs), func(other *Summary) bool {
		return other.Name == l.Name || other.ByHand || !related(l, other)
	})
}

// mayHaveRelatives reports whether a survey could find relatives of a log. It reads only one small file of each archive.
func mayHaveRelatives(ctx context.Context, store Store, l *Summary) (bool, error) {
	all, err := archives(ctx, store)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	return slices.ContainsFunc(all, func(a archived) bool {
		unknown := a.Ancestors == nil // older releases did not record ancestors
		return a.dir != l.Name && (unknown || l.History.Common(event.History{Log: a.Log, Ancestors: a.Ancestors}) > 0)
	}), err
}

// earlier returns the relatives of l that started before it or have the same log ID.
func (s *Survey) earlier(l *Summary) []*Summary {
	return slices.DeleteFunc(s.relatives(l), func(other *Summary) bool { return other.Log != l.Log && !other.before(l) })
}

// before reports whether l started before the related log other.
func (l *Summary) before(other *Summary) bool {
	if other.continues(l) {
		return true
	}
	return l.Log != other.Log && !l.continues(other) && l.Began.Before(other.Began)
}

// follows reports whether l is related to other and started or was adopted after other's last event or heartbeat.
func (l *Summary) follows(other *Summary) bool {
	stoppedBeforeStart := !l.Began.IsZero() && !other.Alive.After(l.Began)
	stoppedBeforeAdoption := false
	if l.adoption != nil {
		alive, isListed := l.adoption.Stopped[other.Name]
		stoppedBeforeAdoption = isListed && !other.Alive.After(alive)
	}
	return related(l, other) && other.before(l) && (stoppedBeforeStart || stoppedBeforeAdoption)
}

// silentAt returns the time from which l counts as stopped, because it has missed two heartbeats.
func (l *Summary) silentAt() time.Time { return l.Alive.Add(2 * l.beat.Every) }

// original returns a log of which l may be a copy, or nil if l follows all earlier logs.
func (s *Survey) original(l *Summary) *Summary {
	for _, other := range s.earlier(l) {
		if !l.follows(other) {
			return other
		}
	}
	return nil
}

// replaces reports whether a restore may treat l as the sole successor of other. If l lacks some of other's events,
// and was not adopted, other's heartbeats must have stopped well before l started. Otherwise l could be a copy that
// started between two heartbeats.
func (s *Survey) replaces(l, other *Summary) bool {
	if !l.follows(other) {
		return false
	}
	stopped := other.beat.Every > 0 && l.Began.After(other.silentAt())
	return l.adoption != nil || stopped || s.Common(l, other) >= other.Stored
}

// covers reports whether l makes other redundant: one is a manual backup and the other an archive of the same log, and
// l has all of other's events.
func (s *Survey) covers(l, other *Summary) bool {
	switch {
	case !related(l, other) || s.Common(l, other) < other.Stored || l.Position < other.Stored:
		return false
	case other.ByHand:
		return !l.ByHand && l.Log == other.Log
	}
	return l.ByHand && l.Log == other.Log && l.Position > other.Stored
}

// distinct returns the logs that are neither empty nor redundant, or all logs if none qualifies.
func (s *Survey) distinct() []*Summary {
	logs := slices.DeleteFunc(slices.Clone(s.Logs), func(l *Summary) bool {
		empty := l.Stored <= l.inherited && !l.ByHand // the log's nodes were lost before their first upload
		return empty || slices.ContainsFunc(s.Logs, func(other *Summary) bool { return s.covers(other, l) })
	})
	if len(logs) == 0 {
		return s.Logs
	}
	return logs
}

// live returns the subset of logs that were live at the given time. The zero time selects the logs that were never
// replaced.
func (s *Survey) live(logs []*Summary, at time.Time) []*Summary {
	begun := slices.DeleteFunc(slices.Clone(logs), func(l *Summary) bool { return !at.IsZero() && l.Began.After(at) })
	return slices.DeleteFunc(slices.Clone(begun), func(l *Summary) bool {
		return slices.ContainsFunc(begun, func(later *Summary) bool { return s.replaces(later, l) })
	})
}

// Wish specifies a restore target. The zero value selects all events of the live log.
type Wish struct {
	Name     string    // Summary.Name of the log to restore; "" lets Choose select it
	Time     time.Time // restore events up to this time
	Position uint64    // restore events up to this position
	Log      string    // id of the log that Position belongs to
}

// SeveralError means that Choose cannot determine which log to restore, so the operator must specify one.
type SeveralError struct {
	Place  string
	Reason string     // why the choice is ambiguous, without final punctuation
	Logs   []*Summary // the candidates
}

func (e *SeveralError) Error() string {
	var all []string
	for _, log := range e.Logs {
		all = append(all, fmt.Sprintf("%s (up to position %d, from %s)", log.Place, log.Position, event.FormatTime(log.Time.UnixNano())))
	}
	return fmt.Sprintf("%s: %s; name one: %s", e.Place, e.Reason, strings.Join(all, ", "))
}

// Choose returns the log that contains the restore target w. If the choice is ambiguous, it returns a *SeveralError
// rather than guess.
func (s *Survey) Choose(ctx context.Context, w Wish) (*Summary, error) {
	switch {
	case s.Named != nil && (w.Name == "" || w.Name == s.Named.Name):
		return s.Named, nil
	case s.Named != nil:
		return nil, fmt.Errorf("%s is the directory of one log, and has no log %s", s.Named.Place, w.Name)
	case w.Name != "":
		i := slices.IndexFunc(s.Logs, func(l *Summary) bool { return l.Name == w.Name })
		if i >= 0 {
			return s.Logs[i], nil
		}
		return nil, &SeveralError{s.Place, "it has no log with the name " + w.Name, s.Logs}
	}

	logs := s.distinct()
	named := slices.DeleteFunc(slices.Clone(logs), func(l *Summary) bool { return l.Log != w.Log })
	if w.Log != "" && len(named) > 0 {
		return s.only(named, "a cloned machine has stored different events under the same log id")
	}

	withPosition := slices.DeleteFunc(slices.Clone(logs), func(l *Summary) bool { return l.Stored < w.Position })
	switch {
	case !w.Time.IsZero():
		return s.chooseAt(ctx, logs, w.Time)
	case w.Position > 0 && len(withPosition) > 0:
		return s.chooseThrough(withPosition, w.Position)
	}
	return s.only(s.live(logs, time.Time{}), "it has several logs, and none of them has clearly replaced the others")
}

// Unconfirmed returns the log from which l was restored, if that is in the survey and no operator has adopted l. Only an
// adoption tells a replacement from a test copy whose original was lost soon afterwards.
func (s *Survey) Unconfirmed(l *Summary) *Summary {
	if l.adoption != nil || l.ByHand || len(l.Ancestors) == 0 {
		return nil
	}
	parent := l.Ancestors[len(l.Ancestors)-1].Log
	i := slices.IndexFunc(s.Logs, func(other *Summary) bool { return other.Log == parent && !other.ByHand })
	if i < 0 {
		return nil
	}
	return s.Logs[i]
}

// only returns the single element of logs, or a *SeveralError if there is not exactly one.
func (s *Survey) only(logs []*Summary, reason string) (*Summary, error) {
	if len(logs) != 1 {
		return nil, &SeveralError{s.Place, reason, logs}
	}
	return logs[0], nil
}

// chooseThrough chooses among logs that contain position. They must have the same events up to it. It prefers the only
// live log, and otherwise the earliest one, which appended those events.
func (s *Survey) chooseThrough(logs []*Summary, position uint64) (*Summary, error) {
	if slices.ContainsFunc(logs[1:], func(l *Summary) bool { return s.Common(logs[0], l) < position }) {
		return nil, &SeveralError{s.Place, fmt.Sprintf("its logs have different events at position %d", position), logs}
	}
	live := s.live(logs, time.Time{})
	if len(live) == 1 {
		return live[0], nil
	}
	return s.only(first(logs), fmt.Sprintf("several logs have position %d, and diverge after it", position))
}

// first returns the earliest logs: those that no other element of logs precedes.
func first(logs []*Summary) []*Summary {
	return slices.DeleteFunc(slices.Clone(logs), func(l *Summary) bool {
		return slices.ContainsFunc(logs, func(other *Summary) bool { return other.before(l) })
	})
}

// chooseAt chooses the log that was live at the given time. If that log's archive is missing or ends too early, it may
// choose a later log that inherited the events.
func (s *Survey) chooseAt(ctx context.Context, logs []*Summary, at time.Time) (*Summary, error) {
	live := s.live(logs, at)
	if len(live) > 1 || len(live) == 1 && !at.After(live[0].Time) {
		return s.only(live, "several logs may have been live at that time")
	}

	// heirs are logs that started after the target time and whose parent's archive is missing or lacks some of the
	// inherited events.
	candidates := slices.DeleteFunc(slices.Clone(logs), func(l *Summary) bool {
		return !l.Began.After(at) || slices.ContainsFunc(logs, func(other *Summary) bool { return s.isSource(other, l) })
	})
	heirs := first(candidates)
	if len(heirs) != 1 {
		return s.only(append(live, heirs...), "several logs have events of that time")
	}

	heir := heirs[0]
	if len(heir.Ancestors) == 0 { // heir is a new log, created after the target time
		if len(live) == 1 {
			return live[0], nil
		}
		return heir, nil
	}

	parent := heir.Ancestors[len(heir.Ancestors)-1].Log
	if len(live) == 1 && live[0].Log == parent && s.Common(live[0], heir) >= live[0].Stored {
		return heir, nil
	}
	if len(live) == 0 {
		inheritedUntil, err := s.timeOf(ctx, heir, heir.inherited)
		if err != nil || !at.After(inheritedUntil) {
			return heir, err
		}
	}
	return nil, &SeveralError{s.Place, fmt.Sprintf("log %s may have been live at that time, but it is not there, and other logs may lack some of its events", parent), append(live, heir)}
}

// isSource reports whether other was restored from l, and l's archive has all events that other inherited.
func (s *Survey) isSource(l, other *Summary) bool {
	if len(other.Ancestors) == 0 {
		return false
	}
	parent := other.Ancestors[len(other.Ancestors)-1]
	return parent.Log == l.Log && s.Common(l, other) >= parent.Position
}

// timeOf returns the time of an event, zero if it can't be read.
func (s *Survey) timeOf(ctx context.Context, l *Summary, position uint64) (at time.Time, err error) {
	d, err := s.Open(ctx, l)
	if err != nil {
		return at, err
	}
	err = d.Each(position, func(e *event.Event) error {
		if e.Position == position {
			at = time.Unix(0, e.Time)
		}
		return errFound
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return at, err
}

// Kin classifies the logs related to one that is being restored. They may have erased its events or revoked its tokens.
type Kin struct {
	Later     []*Summary // successors; the restore applies their erasures and token revocations
	Ancestors []*Summary // predecessors; the restore applies their token revocations
	Rivals    []*Summary // logs that ran concurrently with a related log; they may be copies, so the restore ignores them
}

// Kin returns the logs that matter for a restore of l.
func (s *Survey) Kin(l *Summary) (k Kin) {
	for _, other := range s.Logs {
		switch {
		case other == l || !related(l, other) || other.Stored <= other.inherited:
		case l.continues(other):
			k.Ancestors = append(k.Ancestors, other)
		case s.isSameCluster(l, other), s.isSuccessor(other, l):
			k.Later = append(k.Later, other)
		case !l.follows(other):
			k.Rivals = append(k.Rivals, other)
		}
	}
	return k
}

// isSameCluster reports whether two logs share an ID because one is a manual backup of the other, rather than because a
// machine was cloned.
func (s *Survey) isSameCluster(l, other *Summary) bool {
	noTwins := !s.hasTwin(l) && !s.hasTwin(other)
	return other.Log == l.Log && (l.ByHand || other.ByHand) && noTwins
}

// isSuccessor reports whether l replaced earlier, as opposed to being a copy that runs concurrently with its original.
func (s *Survey) isSuccessor(l, earlier *Summary) bool {
	if !l.follows(earlier) || s.hasTwin(l) {
		return false
	}
	return s.original(l) == nil || slices.Contains(earlier.WipedBy, l.Log)
}

// Doubt returns a warning if a restore without --log might not select this log, and "" otherwise.
func (a *Archiver) Doubt(ctx context.Context) (string, error) {
	s, err := SurveyStore(ctx, a.Store, "")
	if err != nil {
		return "", err
	}
	own := event.History{Log: a.Log.LogID(), Ancestors: a.Log.Ancestors()}
	var others []string
	adopt := ""
	for _, l := range s.live(s.distinct(), time.Time{}) {
		if l.Name != a.dir() {
			others = append(others, l.Place)
		}
		if (&Summary{History: own}).continues(l) {
			adopt = "If this cluster has replaced that log's, stop the old one and run " + a.adoptCommand() + ". "
		}
	}
	if len(others) == 0 {
		return "", nil
	}
	return fmt.Sprintf("the archive has another log that may be mistaken for this cluster's, %s: a restore of this one needs '--log %s'. %s"+
		"Keep the other log's files: they may be the only copy of acknowledged events, such as those after a restore point, and this log may borrow segments from them. "+
		"If a copy of the cluster writes them, give it a different -archive", strings.Join(others, " and "), a.dir(), adopt), nil
}

// Neighbours returns a fingerprint that changes when another log appears in the store or writes a heartbeat, and when
// this log is adopted. It is "" if there is no other log, and cheaper than Doubt.
func (a *Archiver) Neighbours(ctx context.Context) (string, error) {
	files, err := a.Store.List(ctx, "")
	if err != nil {
		return "", err
	}

	var text strings.Builder
	for _, f := range files {
		dir, isDir := strings.CutSuffix(f.Name, "/")
		isOfLog := uuid.Validate(dir) == nil || f.Name == marker
		if dir == a.dir() || !isOfLog {
			continue
		}
		var beat heartbeat
		if isDir {
			beat, err = readHeartbeat(ctx, a.Store, dir)
		}
		fmt.Fprintln(&text, f.Name, f.Size, beat.Time)
		if err != nil {
			return text.String(), err
		}
	}
	if text.Len() == 0 {
		return "", nil
	}
	adopted, err := readOptional(ctx, a.Store, a.dir()+"/"+adoptedFile)
	return text.String() + string(adopted), err
}
