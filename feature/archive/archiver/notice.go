package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/cluster/membership"
	"cairn/feature/archive"
	"cairn/internal/nodeid"
)

// notice returns warnings for the operator about archive problems that do not prevent uploads.
func (a *Archiver) notice() string {
	notices := []string{a.archive.Notice(), a.sharing.notice}
	reason := a.wipeErr.Load()
	if reason != nil {
		notices = append(notices, "an erasure is not complete in the archive: "+(*reason).Error())
	}
	if a.own.Active { // every node waits for the same reasons, so one reports them
		notices = append(notices, a.erasureWaits()...)
		notices = append(notices, a.heartbeats.doubt)
	}
	if a.own.Active && errors.Is(a.unreadable, archive.ErrUnerased) {
		notices = append(notices, a.unreadable.Error())
	} else if a.own.Active && a.unreadable != nil {
		notices = append(notices, "a restore may fail: "+a.unreadable.Error())
	}
	coldFiles := a.archive.Cold()
	if a.own.Active && coldFiles > 0 {
		notices = append(notices, fmt.Sprintf("%d files of the archive are in cold storage: retrieve them before a restore", coldFiles))
	}
	return strings.Join(slices.DeleteFunc(notices, func(text string) bool { return text == "" }), "; ")
}

// erasureWaits returns why erasures wait for the uploads of former members, or for the archives of other logs.
func (a *Archiver) erasureWaits() (notices []string) {
	err := a.departureErr(a.machine.Erasures().NewestPosition())
	if errors.As(err, new(*archive.LateError)) {
		notices = append(notices, "an erasure is not complete in the archive: "+err.Error())
	}
	if related := a.relatedResult.Load(); related != nil {
		for _, other := range related.archives {
			if other.Err != nil {
				notices = append(notices, fmt.Sprintf("an erasure is not complete in %s: %v", other.Place, other.Err))
			}
		}
	}
	return notices
}

// sharing tracks whether this node can see the files that the active uploader has stored.
type sharing struct {
	next   time.Time // when to look again
	found  uint64    // last position seen in the archive
	missed uint64    // announced position that was missing at the last check, or 0
	notice string
	err    error // why the last check could not be made
}

// checkShared verifies that this node can see keeper's uploads. The same path may refer to different directories on
// different nodes, which would split the log among them. A network mount may show new files late, so it warns only
// after two failed checks.
func (a *Archiver) checkShared(ctx context.Context, keeper *membership.Member) {
	s := &a.sharing
	if keeper == nil || !a.own.Reached || time.Now().Before(s.next) {
		return
	}
	foundAll := keeper.Archive.Position <= s.found && s.missed == 0
	if foundAll {
		return
	}
	if strings.HasPrefix(keeper.Archive.Notice, archive.OtherCluster) { // the uploader has moved to a directory that this node does not know
		*s = sharing{}
		return
	}

	s.next = time.Now().Add(archiveHeads * a.every)
	s.err = nil
	last, err := a.archive.Last(ctx)
	switch {
	case err != nil:
		s.err = fmt.Errorf("compare the archive with that of another node: %w", err)
	case s.missed == 0 && last < keeper.Archive.Position:
		s.missed = keeper.Archive.Position
	case last < s.missed:
		if s.notice == "" {
			a.logger.Warn("the archive lacks what another node has stored", "place", a.archive.Place(), "other", nodeid.Of(keeper.ID))
		}
		s.notice = fmt.Sprintf("%s cannot find in %s the files that %s has stored: all nodes must use the same location, such as a shared mount",
			nodeid.Of(a.id), a.archive.Place(), nodeid.Of(keeper.ID))
	default:
		*s = sharing{found: last, next: time.Now().Add(archiveChecks * a.every)}
	}
}

// Age returns the seconds since this node's last announced recovery point, or since it first started with this archive if
// there is none. A restart never lowers the result. It is 0 if the node has no archive.
func (a *Archiver) Age() float64 {
	if a == nil {
		return 0
	}
	return time.Since(*a.safeAt.Load()).Seconds()
}
