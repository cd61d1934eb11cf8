package request

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	eventlog "cairn/log"
	"cairn/proof"
)

// NodeProblem maps every known error from the lower layers to a problem. It returns nil for any other error, in which
// case an append's outcome is unknown and a read fails with an internal error.
func NodeProblem(err error) *Problem {
	var corruptLog *eventlog.CorruptError
	var corruptIndex *index.CorruptError
	var treeChanged *proof.ChangedError
	var refused *fsm.RefusedError
	var diskFull *cluster.DiskFullError
	var building *rows.BuildingError
	var definition *schema.Error // an invalid projection definition or schema
	var numberErr *schema.NumberError
	var beyondErr *schema.BeyondError
	var missingErr *schema.MissingError
	var unitErr *projection.UnitError
	var deleted *fsm.DeletedError
	var rejected *task.RejectedError
	withCode := func(code Code) *Problem { return Problemf(code, "%v", err) }
	switch {
	case errors.As(err, new(*cluster.UnknownError)):
		return nil // regardless of the wrapped cause, the append may have committed
	case errors.Is(err, syscall.EIO):
		return nil // not reported as corruption: the scrubber refetches unreadable data from another node
	case errors.As(err, &corruptLog) && corruptLog.File != "":
		return Problemf(api.CodeCorrupt, "%s", corruptLog.Reason).Text("file", corruptLog.File).Number("offset", uint64(max(corruptLog.Offset, 0)))
	case errors.As(err, &corruptLog):
		return Problemf(api.CodeCorrupt, "%s", corruptLog.Reason)
	case errors.As(err, &corruptIndex):
		return Problemf(api.CodeCorrupt, "%v", corruptIndex)
	case errors.As(err, &treeChanged):
		return Problemf(api.CodeCorrupt, "%v", treeChanged)
	case errors.Is(err, projection.ErrRow):
		return withCode(api.CodeCorrupt)
	case errors.As(err, &rejected):
		return withCode(Code(rejected.Code))
	case errors.As(err, &deleted):
		return deletedProblem(deleted)
	case isAny(err, eventlog.ErrNotFound, cluster.ErrUnknownMember, rows.ErrNoProjection, rows.ErrNoRow, rows.ErrDeletedPast):
		return withCode(api.CodeNotFound)
	case isAny(err, rows.ErrNotByStream, rows.ErrByStream, rows.ErrTooManyEvents), errors.As(err, new(*projection.QueryError)):
		return withCode(api.CodeInvalidRequest)
	case isAny(err, rows.ErrStateTooLarge, fsm.ErrManyNames):
		return withCode(api.CodeTooLarge)
	case errors.Is(err, fsm.ErrRevoked):
		return withCode(api.CodeUnauthenticated)
	case errors.As(err, &refused) && refused.Transient:
		return withCode(api.CodeOverloaded)
	case errors.As(err, &refused):
		return withCode(api.CodeInvalidRequest)
	case errors.As(err, &building):
		p := withCode(api.CodeBuilding)
		p.Extra = strconv.AppendFloat(append(p.Extra, `,"progress":`...), building.Progress, 'f', 4, 64)
		return p
	case errors.As(err, &definition):
		return badDefinition(definition)
	case errors.As(err, &numberErr):
		return withCode(api.CodeSchemaConflict).Number("newest", uint64(numberErr.Newest))
	case errors.As(err, &beyondErr):
		p := withCode(api.CodeSchemaUnknown).Text("event_type", beyondErr.Type).Number("schema", uint64(beyondErr.Schema))
		if beyondErr.Position > 0 {
			p.Number("position", beyondErr.Position)
		}
		return p
	case errors.As(err, &missingErr) && missingErr.Renamed != "":
		return withCode(api.CodeInvalidRequest)
	case errors.As(err, &missingErr):
		return withCode(api.CodeSchemaUnknown).Text("event_type", missingErr.Type).Number("schema", uint64(missingErr.Schema))
	case errors.As(err, &unitErr):
		return withCode(api.CodeSchemaUnknown).Text("event_type", unitErr.Client.Type).Number("schema", uint64(unitErr.Client.Number))
	case errors.Is(err, cluster.ErrSeveralServers):
		return withCode(api.CodeInvalidRequest)
	case errors.Is(err, cluster.ErrLastVoter):
		return Problemf(api.CodeClusterConflict, "%v: let another node join first", err)
	case isAny(err, cluster.ErrNoQuorum, cluster.ErrNotPossible):
		return withCode(api.CodeClusterConflict)
	case errors.Is(err, cluster.ErrNoLeader):
		return withCode(api.CodeNoLeader)
	case errors.As(err, &diskFull):
		return Problemf(api.CodeDiskFull, "%s", cmp.Or(diskFull.Detail, err.Error()))
	case isAny(err, cluster.ErrOverloaded, rows.ErrRowsReplaced):
		return withCode(api.CodeOverloaded)
	case errors.Is(err, rows.ErrErasedRow):
		return Problemf(api.CodeTimeout, "%v", rows.ErrErasedRow)
	case errors.Is(err, rows.ErrPaused):
		return Problemf(api.CodeTimeout, "%v", rows.ErrPaused)
	case errors.Is(err, cluster.ErrTimeout):
		return withCode(api.CodeTimeout)
	case isAny(err, cluster.ErrClosed, fsm.ErrClosed):
		return Problemf(api.CodeOverloaded, "the node is stopping")
	}
	return nil
}

// IsNotFound reports whether NodeProblem maps err to not-found.
func IsNotFound(err error) bool {
	p := NodeProblem(err)
	return p != nil && p.Code == api.CodeNotFound
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// RowError adds the projection name and row key to a not-found error.
func (n *Node) RowError(err error, name, key string) error {
	return n.NotFound(err, fmt.Sprintf("projection %q, row %q: %v", name, key, err))
}

// NotFound converts a not-found error to a problem with the message what. It returns other errors unchanged.
func (n *Node) NotFound(err error, what string) error {
	if errors.As(err, new(*Problem)) {
		return err
	}
	switch {
	case errors.Is(err, fsm.ErrDeleted):
		return Problemf(api.CodeNotFound, "%s: it was deleted", what)
	case IsNotFound(err):
		return Problemf(api.CodeNotFound, "%s", what)
	}
	return err
}

// StreamError converts a not-found error to a problem that explains which versions of the stream exist. It returns
// other errors unchanged.
func (n *Node) StreamError(err error, v *fsm.View, stream string, at rows.Moment) error {
	if !IsNotFound(err) {
		return err
	}
	version, versionErr := v.Version(stream)
	switch {
	case versionErr != nil:
		return versionErr
	case errors.Is(err, fsm.ErrDeleted):
		return Problemf(api.CodeNotFound, "version %d of stream %q was deleted", at.Version, stream)
	case version == 0:
		return Problemf(api.CodeNotFound, "stream %q does not exist", stream)
	case at.Version > 0:
		return Problemf(api.CodeNotFound, "stream %q has no version %d: it is at version %d", stream, at.Version, version)
	}
	firstVersion, err := v.FirstVersion(stream)
	if err != nil {
		return err
	}
	first, err := v.EventAt(stream, firstVersion)
	if err != nil {
		return err
	}
	if firstVersion > 1 {
		return Problemf(api.CodeNotFound, "the events of stream %q up to then were deleted: its first event is now version %d, at position %d, of %s",
			stream, firstVersion, first.Position, event.FormatTime(first.Time))
	}
	return Problemf(api.CodeNotFound, "stream %q did not exist yet: its first event is at position %d, of %s", stream, first.Position, event.FormatTime(first.Time))
}

// deletedProblem returns the problem for a client that tries to resume reading a stream from events that were deleted.
func deletedProblem(e *fsm.DeletedError) *Problem {
	now := "it has had no events since"
	if e.First > 0 {
		now = fmt.Sprintf("it begins with version %d now", e.First)
	}
	p := Problemf(api.CodeDeleted, "events of stream %q were deleted, and %s. State derived from them is stale: discard it, and read the stream without a "+
		"version or position", e.Stream, now)
	return p.Text("stream", e.Stream).Number("first_version", e.First)
}
