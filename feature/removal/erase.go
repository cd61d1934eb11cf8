package removal

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// planErasure finds the committed events whose payloads an erasure would remove. id is empty for a dry run.
func (remover *Remover) planErasure(ctx context.Context, request api.ErasureRequest, id string) (ErasePlan, error) {
	if err := remover.AwaitCurrent(ctx); err != nil {
		return ErasePlan{}, err
	}
	if version := remover.Reads.ClusterVersion(); version < event.ClusterVersionErasure {
		return ErasePlan{}, &fsm.RefusedError{Reason: fsm.TooOldToErase(version)}
	}
	if version := remover.Reads.ClusterVersion(); request.StreamPrefix != "" && version < event.ClusterVersionTenants {
		return ErasePlan{}, &fsm.RefusedError{Reason: fmt.Sprintf("an erasure by stream prefix needs cluster version %d, and this cluster has version %d: "+
			"upgrade all nodes, then run 'cairn cluster upgrade'", event.ClusterVersionTenants, version)}
	}
	target := eraseTargetOf(&request)
	if request.Key != "" {
		target.firstCommand = func() (uint64, error) { return remover.firstErasureCommand(ctx, request.Key, id) }
	}
	return remover.Planner.PlanErasure(ctx, target)
}

func eraseTargetOf(r *api.ErasureRequest) EraseTarget {
	return EraseTarget{
		Positions:        r.Positions,
		Streams:          MergeNames(r.Stream, r.Streams),
		Tags:             MergeNames(r.Tag, r.Tags),
		Projection:       r.Projection,
		Row:              r.Row,
		StreamPrefix:     r.StreamPrefix,
		WholeStreams:     r.WholeStreams,
		IncludeWorkflows: r.EndProcesses,
		IsTenant:         r.Tenant,
	}
}

// MergeNames merges a singular request field, such as "tag", with its plural counterpart.
func MergeNames(singular string, plural []string) []string {
	if singular == "" {
		return plural
	}
	return append([]string{singular}, plural...)
}

// maxRowPositions limits api.ErasurePlan.RowPositions, so that they fit in a request.
const maxRowPositions = 100_000

// PreviewErasure performs a dry run of an erasure.
func (remover *Remover) PreviewErasure(ctx context.Context, request api.ErasureRequest) (api.ErasurePlan, error) {
	plan, err := remover.planErasure(ctx, request, "")
	if err != nil {
		return api.ErasurePlan{}, err
	}

	preview := api.ErasurePlan{
		Log:         remover.Reads.LogID(),
		Events:      len(plan.Positions),
		Erased:      plan.AlreadyErasedCount,
		Bytes:       plan.PayloadBytes,
		Streams:     len(plan.Streams),
		Projections: plan.Projections,
		Identifying: identifyingNames(plan.Streams, plan.Tags, plan.IDs),
		Whole:       plan.ExtendedStreams,
		Started:     summarizeStarted(plan.UnfinishedWorkflows()),
		Workflows:   plan.TenantWorkflowNames,
		Unprefixed:  plan.unprefixedWorkflows(),
	}
	if plan.lostTimers.Count > 0 {
		preview.LostTimers = &plan.lostTimers
	}
	if len(plan.Positions) > 0 {
		preview.First = plan.Positions[0]
		preview.Last = plan.Positions[len(plan.Positions)-1]
	}

	// Report the consumer groups and the workflows that have not finished with the selected events.
	if preview.Groups, err = dispatch.GroupsWith(ctx, remover.Reads, plan.Positions); err != nil {
		return preview, err
	}
	if preview.LeasingGroups, err = plan.leasingGroups(ctx, remover.Reads, remover.LogTime()); err != nil {
		return preview, err
	}
	dependents, err := DependentsOfErasure(ctx, remover.Reads, plan.Positions)
	if err != nil {
		return preview, err
	}
	preview.Processes = summarizeDependents(plan.ContinuingWorkflows(dependents))

	// Report the related data that would remain, and the projection rows that would change.
	effects, err := remover.Planner.FindSideEffects(ctx, &plan)
	preview.Mixed = effects.MixedStreams
	preview.Related = effects.RelatedStreams
	preview.Tagged = effects.SharedTags
	preview.MoreLeft = effects.Incomplete
	preview.Changed = effects.Changed
	preview.Stops = effects.Stops
	preview.Removed = effects.Removed
	preview.MoreRemoved = effects.MoreRemoved
	preview.Shared = effects.SharedStreams
	if len(plan.rowPositions) <= maxRowPositions {
		preview.RowPositions = plan.rowPositions
	}
	// A row without events may have been erased before, so name the erasures that may have done that.
	if err == nil && request.Row != "" && len(plan.Positions) == 0 {
		preview.Repeats, err = remover.Planner.findErasuresOfRow(&plan.requestedTarget, request.Reason)
	}
	return preview, err
}

// ErasureID returns the ID of the erasure that a request with this idempotency key starts or resumes.
func (remover *Remover) ErasureID(ctx context.Context, key string) (string, error) {
	if key == "" {
		return event.NewID(), nil
	}
	err := remover.AwaitCurrent(ctx)
	if remover.firstErasurePart(key) > 0 {
		return key, err
	}
	// Hash the key, because the ID is stored permanently and the key may contain personal data.
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte(key)).String(), err
}

// Erase commits an erasure and waits until this node hides the payloads. erasedAny is false if nothing was left to erase.
// It can be retried with the same id after any error. If request has a Key, no attempt selects events that were appended after
// the erasure's first command.
func (remover *Remover) Erase(
	ctx context.Context, request api.ErasureRequest, id string, endWorkflow EndWorkflowFunc,
) (erasure api.Erasure, erasedAny bool, err error) {
	plan, err := remover.planErasure(ctx, request, id)
	if err != nil {
		return api.Erasure{}, false, err
	}
	// Ending a workflow cannot be undone, so validate the request first, by building an erasure event with a placeholder
	// position.
	if len(plan.StartedWorkflows) > 0 {
		if _, err := remover.buildErasurePart(&request, &plan, id, []uint64{plan.AsOfPosition}); err != nil {
			return api.Erasure{}, false, err
		}
	}
	earlier, err := remover.findResumedErasure(id, request.Reason, &plan)
	if err != nil {
		return api.Erasure{}, false, err
	}

	// If the request asks for it, end the workflows that the selected events started. This must precede the erasure,
	// because cancelling their timers needs their data. It also replaces plan by one that includes their last steps.
	ended, err := remover.Planner.EndWorkflows(ctx, &plan, endWorkflow)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(plan.Positions) == 0 {
		erasure, err = remover.reportAlreadyErased(ctx, &request, &plan, id, earlier)
		return erasure, false, err
	}

	// Find the workflows that depend on the payloads while those are still readable, and then commit the erasure.
	dependents, err := DependentsOfErasure(ctx, remover.Reads, plan.Positions)
	if err != nil {
		return api.Erasure{}, false, err
	}
	defer remover.wakeWorkflows(ctx, dependents) // even after an error, because a retry would not find the events that were already erased
	erasurePosition, err := remover.commitErasure(ctx, &request, &plan, id)
	if err != nil {
		return api.Erasure{}, false, err
	}

	// Matching events may have been appended during planning, for example by an agent that repeats earlier data. Erase
	// those too.
	followUp, err := remover.Planner.PlanErasure(ctx, plan.FollowUpTarget(erasurePosition))
	if err != nil {
		return api.Erasure{}, false, err
	}
	endedMeanwhile, err := remover.Planner.EndWorkflows(ctx, &followUp, endWorkflow)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(followUp.Positions) > 0 {
		if _, err := remover.commitErasure(ctx, &request, &followUp, id); err != nil {
			return api.Erasure{}, false, err
		}
	}

	// The payloads are hidden now, and the nodes wipe them in the background. The rest only builds the response.
	erasure, err = remover.ErasureStatus(ctx, id, true /* localOnly */)
	if err != nil {
		return api.Erasure{}, false, err
	}
	erasure.Identifying = identifyingNames(plan.Streams, plan.Tags, plan.IDs)
	erasure.Whole = followUp.WholeStreams()
	continuing := followUp.ContinuingWorkflows(plan.ContinuingWorkflows(dependents))
	erasure.Processes = summarizeDependents(continuing)
	if request.EndProcesses {
		erasure.Ended = summarizeStarted(append(ended, endedMeanwhile...))
	}
	err = remover.reportResidue(ctx, &erasure, &request, &plan, earlier)
	return erasure, true, err
}

// reportAlreadyErased returns the response to a request whose plan has nothing left to erase.
func (remover *Remover) reportAlreadyErased(
	ctx context.Context, request *api.ErasureRequest, plan *ErasePlan, id string, earlier *RecordedErasure,
) (api.Erasure, error) {
	erasure, err := remover.ErasureStatus(ctx, id, true /* localOnly */)
	if err != nil { // everything was already erased under another ID, so report that erasure
		erasure, err = remover.erasureAt(plan.LastErasurePosition)
	}
	if err != nil {
		return erasure, err
	}

	erasure.Whole = plan.WholeStreams()
	erasure.Processes = summarizeDependents(plan.ContinuingWorkflows(nil))
	err = remover.reportResidue(ctx, &erasure, request, plan, earlier)
	return erasure, err
}

// commitErasure commits the planned erasure and returns the position of its last system event. A large erasure takes
// several such events, which are called its parts.
func (remover *Remover) commitErasure(
	ctx context.Context, request *api.ErasureRequest, plan *ErasePlan, id string,
) (lastPosition uint64, err error) {
	for _, positions := range plan.Parts() {
		body, err := remover.buildErasurePart(request, plan, id, positions)
		if err != nil {
			return 0, err
		}
		if err := remover.preserveBans(ctx, plan); err != nil {
			return 0, err
		}
		outcome, err := remover.Change(ctx, event.StreamErasures, event.TypePayloadsErased, body)
		if err != nil {
			return 0, err
		}
		lastPosition = outcome.Last
	}
	return lastPosition, nil
}

// buildErasurePart builds and validates the system event that erases positions.
func (remover *Remover) buildErasurePart(
	request *api.ErasureRequest, plan *ErasePlan, id string, positions []uint64,
) (event.PayloadsErased, error) {
	body := event.PayloadsErased{
		Erasure:      id,
		Reason:       request.Reason,
		By:           request.By,
		Stream:       request.Stream,
		Tag:          request.Tag,
		Streams:      request.Streams,
		Tags:         request.Tags,
		StreamPrefix: request.StreamPrefix,
		Positions:    positions,
		Projections:  plan.Projections,
		Through:      plan.AsOfPosition,
	}
	if remover.Reads.ClusterVersion() >= event.ClusterVersionNamedErasures {
		body.History = event.History{Log: remover.Reads.LogID(), Ancestors: remover.Reads.Ancestors()}
	}
	return body, body.Check()
}

// findResumedErasure returns the erasure that a request with this ID resumes, or nil if the ID is new. It rejects a request that
// reuses the idempotency key of another one.
func (remover *Remover) findResumedErasure(id, reason string, plan *ErasePlan) (*RecordedErasure, error) {
	earlier, err := remover.Planner.FindRecordedErasure(id)
	if earlier != nil && !earlier.IsResumedBy(plan, reason) {
		return nil, task.Reject(api.CodeIDReused,
			"this Idempotency-Key belongs to erasure %s, which selected other events or had another reason: this request erased nothing; use a new key", id)
	}
	return earlier, err
}

// reportResidue adds to the response what remains after the erasure: unfinished workflows, and related data that plan does
// not cover. earlier is the erasure that the request resumed, or nil.
func (remover *Remover) reportResidue(
	ctx context.Context, erasure *api.Erasure, request *api.ErasureRequest, plan *ErasePlan, earlier *RecordedErasure,
) error {
	// The first attempt has emptied the row, so the retry's plan lacks its events. Report on both attempts together.
	if earlier != nil && request.Row != "" {
		combined, wholeStreams, err := remover.Planner.PlanForReport(ctx, earlier, plan)
		if err != nil {
			return err
		}
		plan = &combined
		erasure.Whole = wholeStreams
		if erasure.Processes == nil {
			erasure.Processes = summarizeDependents(plan.ContinuingWorkflows(nil))
		}
	}

	// For an erasure by row, report even zero unfinished workflows, because clients take a missing count for an older node.
	unfinished := plan.UnfinishedWorkflows()
	if len(unfinished) > 0 || request.Row != "" {
		erasure.Started = summarizeStarted(unfinished)
	}

	residue, err := remover.Planner.FindResidue(ctx, plan) // the lists are only advice, so an error just marks them as incomplete
	erasure.Mixed = residue.MixedStreams
	erasure.Related = residue.RelatedStreams
	erasure.Tagged = residue.SharedTags
	erasure.MoreLeft = residue.Incomplete || err != nil
	erasure.Shared = residue.SharedStreams
	return nil
}

// preserveBans prevents revoked users from signing in as new users once plan has erased their records. For each user it
// appends a ban that omits the user's name. Erasing that ban in turn lifts it.
func (remover *Remover) preserveBans(ctx context.Context, plan *ErasePlan) error {
	for _, e := range plan.userAddedEvents {
		var user event.UserAdded
		if err := json.Unmarshal(e.Data, &user); err != nil {
			return fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		superseded := remover.Reads.Access().User(user.Subject) != e.Position
		if user.Banned || superseded || remover.Reads.ClusterVersion() < event.ClusterVersionBans {
			continue
		}
		ban := event.UserAdded{Name: fmt.Sprint("#", e.Position), Subject: user.Subject, Checked: plan.AsOfPosition, Banned: true}
		if _, err := remover.Change(ctx, event.StreamAccess, event.TypeUserAdded, ban); err != nil {
			return err
		}
	}
	return nil
}
