package projections

import (
	"context"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows/trial"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// Stage checks a release of schemas and projections, commits it, and waits briefly for its outcome. It returns the ID of
// the release, or 0 if the cluster already has all definitions. It is idempotent.
//
// A release changes several definitions at one log position. It is staged (pending) while its projections are built,
// and is then activated or abandoned.
func Stage(x *request.Exchange, release *api.Release) (id uint64, err error) {
	node := x.Node
	if err := node.AwaitCurrent(x.Within(request.DefaultTimeout)); err != nil {
		return 0, err
	}
	base, err := trial.NewSandbox(node.Reads)
	if err != nil {
		return 0, err
	}
	pending := base.Pending()
	if pending != nil {
		return repeatedID(x, base.Catalog(), pending, release)
	}

	draft, err := NewDraft(x, base, release)
	if err != nil {
		return 0, err
	}
	if err := draft.Check(); err != nil {
		return 0, err
	}
	if draft.IsEmpty() {
		return 0, nil
	}

	command, err := draft.Command()
	if err != nil {
		return 0, err
	}
	outcome, err := node.Commit(x.Within(request.AppendTimeout), command)
	if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && refused.Transient {
		return 0, request.Problemf(api.CodeReleasePending, "%v; nothing was written, so try again", refused)
	}
	if err != nil {
		return 0, node.ChangeError(err)
	}

	ctx, cancel := context.WithTimeout(x.Request.Context(), LiveWait)
	defer cancel()
	node.WaitUntil(ctx, func() bool { return node.Reads.Catalog().Ended(outcome.First) != nil })
	return outcome.First, nil
}

// repeatedID returns the ID of the pending release if c, which includes it, has all definitions of release. Any other
// release must wait, because its check depends on whether the pending one is activated.
func repeatedID(x *request.Exchange, c *projection.Catalog, pending *projection.Pending, release *api.Release) (uint64, error) {
	isMissing := func(step api.ReleaseStep) bool {
		if step.Kind == "projection" {
			definition, err := pinnedIn(c, x, step.Name, step.Definition)
			if err != nil {
				return true
			}
			d, err := c.Parse(step.Name, definition)
			if err != nil || !c.Defines(d) {
				return true
			}
			return !x.Caller.Rights.Admin && !owns(x, c, step.Name)
		}
		r, err := schema.Parse(step.Name, step.Number, step.Definition)
		if err == nil {
			_, err = c.Coming().Restore(r)
		}
		return !errors.Is(err, schema.ErrUnchanged)
	}

	isPending := func(step api.ReleaseStep) bool {
		return step.Kind == "projection" && pending.Release.Defines(step.Name) || pending.Has(step.Name, step.Number)
	}
	switch {
	case pending.Release == nil:
		return 0, request.Problemf(api.CodeReleasePending, "%s is not active yet; 'cairn projection list' shows the builds that it waits for", pending)
	case slices.ContainsFunc(release.Steps, isMissing):
		return 0, request.Problemf(api.CodeReleasePending, "%s is still being built: wait for it, or abandon it with 'cairn apply --abandon'", pending)
	case slices.ContainsFunc(release.Steps, isPending):
		return pending.ID, nil
	}
	return 0, nil
}

// checkSize returns an error if a release does not fit into one append.
func checkSize(draft *trial.Draft) error {
	command, err := draft.Command()
	if err != nil {
		return err
	}
	size := len(command.Append.Events[0].Data)
	if size > event.MaxAppendBytes {
		return request.Problemf(api.CodeTooLarge, "the new definitions have %d bytes, and the limit is %d: split the release", size, event.MaxAppendBytes)
	}
	return nil
}

// stageSchema is like register, but lets the named projections drop deleted events that the schema cannot convert. That
// needs a release, so that the rows and the schema change at the same position.
func (s *Service) stageSchema(x *request.Exchange, release *api.Release) (none registered, err error) {
	id, err := Stage(x, release)
	if id == 0 || err != nil {
		return none, err
	}
	ended := s.Reads.Catalog().Ended(id)
	if ended != nil && ended.Abandoned {
		return none, &schema.Error{Path: "upcast", Message: ended.Reason}
	}
	return registered{created: true, pending: ended == nil, release: id}, nil
}

// MayAbandon reports whether the caller may change every definition of the staged release of c.
func MayAbandon(x *request.Exchange, c *projection.Catalog) bool {
	staged := c.Staged()
	foreignSchema := slices.ContainsFunc(staged.Schemas, func(r *schema.Registration) bool { return !x.Caller.MayDefine(r.Type) })
	foreignProjection := slices.ContainsFunc(staged.Release.Projections(), func(name string) bool { return !owns(x, c, name) })
	return x.Caller.Rights.Admin || !foreignSchema && !foreignProjection
}
