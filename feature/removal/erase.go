package removal

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// planErasure finds the committed events whose payloads an erasure would remove.
func (s *Remover) planErasure(ctx context.Context, r api.ErasureRequest) (ErasePlan, error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return ErasePlan{}, err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionErasure {
		return ErasePlan{}, &fsm.RefusedError{Reason: fsm.TooOldToErase(version)}
	}
	if version := s.Reads.ClusterVersion(); r.StreamPrefix != "" && version < event.ClusterVersionTenants {
		return ErasePlan{}, &fsm.RefusedError{Reason: fmt.Sprintf("an erasure by stream prefix needs cluster version %d, and this cluster has version %d: "+
			"upgrade all nodes, then run 'cairn cluster upgrade'", event.ClusterVersionTenants, version)}
	}
	return s.Planner.PlanErasure(ctx, targetOf(&r))
}

func targetOf(r *api.ErasureRequest) EraseTarget {
	return EraseTarget{
		Positions:    r.Positions,
		Streams:      AskedFor(r.Stream, r.Streams),
		Tags:         AskedFor(r.Tag, r.Tags),
		Projection:   r.Projection,
		Row:          r.Row,
		StreamPrefix: r.StreamPrefix,
		WholeStreams: r.WholeStreams,
		Processes:    r.EndProcesses,
		Tenant:       r.Tenant,
	}
}

// AskedFor merges a singular request field, such as "tag", with its plural counterpart.
func AskedFor(one string, more []string) []string {
	if one == "" {
		return more
	}
	return append([]string{one}, more...)
}

// maxRowPositions limits api.ErasurePlan.RowPositions, so that they fit in a request.
const maxRowPositions = 100_000

// PreviewErasure performs a dry run of an erasure.
func (s *Remover) PreviewErasure(ctx context.Context, r api.ErasureRequest) (api.ErasurePlan, error) {
	plan, err := s.planErasure(ctx, r)
	if err != nil {
		return api.ErasurePlan{}, err
	}

	preview := api.ErasurePlan{
		Log:         s.Reads.LogID(),
		Events:      len(plan.Positions),
		Erased:      plan.Erased,
		Bytes:       plan.Bytes,
		Streams:     len(plan.Streams),
		Projections: plan.Projections,
		Identifying: identifying(plan.Streams, plan.Tags, plan.IDs),
		Whole:       plan.Whole,
		Started:     namedStarted(plan.Unfinished()),
		Workflows:   plan.Workflows,
		Unprefixed:  plan.unprefixed(),
	}
	if len(plan.Positions) > 0 {
		preview.First = plan.Positions[0]
		preview.Last = plan.Positions[len(plan.Positions)-1]
	}

	if preview.Groups, err = dispatch.GroupsWith(ctx, s.Reads, plan.Positions); err != nil {
		return preview, err
	}
	needing, err := NeedingErased(ctx, s.Reads, plan.Positions)
	if err != nil {
		return preview, err
	}
	preview.Processes = named(plan.Continuing(needing))

	tried, err := s.Planner.TryErasure(ctx, &plan)
	preview.Mixed = tried.Mixed
	preview.Related = tried.Related
	preview.Tagged = tried.Tagged
	preview.MoreLeft = tried.More
	preview.Changed = tried.Changed
	preview.Stops = tried.Stops
	preview.Removed = tried.Removed
	preview.MoreRemoved = tried.MoreRemoved
	preview.Shared = tried.Shared
	if len(plan.ofRow) <= maxRowPositions {
		preview.RowPositions = plan.ofRow
	}
	if err == nil && r.Row != "" && len(plan.Positions) == 0 {
		preview.Repeats, err = s.Planner.repeated(&plan.asked, r.Reason)
	}
	return preview, err
}

// ErasureID returns the ID of the erasure that a request with this idempotency key starts or resumes.
func (s *Remover) ErasureID(ctx context.Context, key string) (string, error) {
	if key == "" {
		return event.NewID(), nil
	}
	err := s.AwaitCurrent(ctx)
	for part := range s.Reads.Erasures().Parts(0) {
		if part.ID == key {
			return key, err
		}
	}
	// Hash the key, because the ID is stored permanently and the key may contain personal data.
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte(key)).String(), err
}

// Erase commits an erasure and waits until this node hides the payloads. done is false if nothing was left to
// erase. It can be retried after any error.
func (s *Remover) Erase(ctx context.Context, r api.ErasureRequest, id string, end EndProcess) (erasure api.Erasure, done bool, err error) {
	plan, err := s.planErasure(ctx, r)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(plan.Started) > 0 { // an invalid request must not end any workflow
		if _, err := s.erasurePart(&r, &plan, id, []uint64{plan.Through}); err != nil {
			return api.Erasure{}, false, err
		}
	}
	earlier, err := s.resumed(id, r.Reason, &plan)
	if err != nil {
		return api.Erasure{}, false, err
	}

	ended, err := s.Planner.EndProcesses(ctx, &plan, end)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(plan.Positions) == 0 {
		erasure, err = s.reportAlreadyErased(ctx, &r, &plan, id, earlier)
		return erasure, false, err
	}

	needing, err := NeedingErased(ctx, s.Reads, plan.Positions)
	if err != nil {
		return api.Erasure{}, false, err
	}
	defer s.wake(ctx, needing) // even after an error, because a retry would not find the events that were already erased
	erasedAt, err := s.eraseAll(ctx, &r, &plan, id)
	if err != nil {
		return api.Erasure{}, false, err
	}

	// Matching events may have been appended during planning, for example by an agent that repeats earlier data. Erase
	// those too.
	followUp, err := s.Planner.PlanErasure(ctx, plan.Meanwhile(erasedAt))
	if err != nil {
		return api.Erasure{}, false, err
	}
	endedMeanwhile, err := s.Planner.EndProcesses(ctx, &followUp, end)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(followUp.Positions) > 0 {
		if _, err := s.eraseAll(ctx, &r, &followUp, id); err != nil {
			return api.Erasure{}, false, err
		}
	}

	erasure, err = s.Erasure(ctx, id, true /* self */)
	if err != nil {
		return api.Erasure{}, false, err
	}
	erasure.Identifying = identifying(plan.Streams, plan.Tags, plan.IDs)
	erasure.Whole = followUp.WholeStreams()
	continuing := followUp.Continuing(plan.Continuing(needing))
	erasure.Processes = named(continuing)
	if r.EndProcesses {
		erasure.Ended = namedStarted(append(ended, endedMeanwhile...))
	}
	err = s.addRemaining(ctx, &erasure, &r, &plan, earlier)
	return erasure, true, err
}

// reportAlreadyErased returns the response to a request whose plan has nothing left to erase.
func (s *Remover) reportAlreadyErased(
	ctx context.Context, r *api.ErasureRequest, plan *ErasePlan, id string, earlier *RecordedErasure,
) (api.Erasure, error) {
	erasure, err := s.Erasure(ctx, id, true /* self */)
	if err != nil { // everything was already erased under another ID, so report that erasure
		erasure, err = s.erasureAt(plan.Last)
	}
	if err != nil {
		return erasure, err
	}

	erasure.Whole = plan.WholeStreams()
	erasure.Processes = named(plan.Continuing(nil))
	err = s.addRemaining(ctx, &erasure, r, plan, earlier)
	return erasure, err
}

// eraseAll commits the planned erasure as one or more system events and returns the position of the last one.
func (s *Remover) eraseAll(ctx context.Context, r *api.ErasureRequest, p *ErasePlan, id string) (at uint64, err error) {
	for _, positions := range p.Parts() {
		body, err := s.erasurePart(r, p, id, positions)
		if err != nil {
			return 0, err
		}
		if err := s.keepBans(ctx, p); err != nil {
			return 0, err
		}
		o, err := s.Change(ctx, event.StreamErasures, event.TypePayloadsErased, body)
		if err != nil {
			return 0, err
		}
		at = o.Last
	}
	return at, nil
}

// erasurePart builds and validates the system event that erases positions.
func (s *Remover) erasurePart(r *api.ErasureRequest, p *ErasePlan, id string, positions []uint64) (event.PayloadsErased, error) {
	body := event.PayloadsErased{
		Erasure:      id,
		Reason:       r.Reason,
		By:           r.By,
		Stream:       r.Stream,
		Tag:          r.Tag,
		Streams:      r.Streams,
		Tags:         r.Tags,
		StreamPrefix: r.StreamPrefix,
		Positions:    positions,
		Projections:  p.Projections,
		Through:      p.Through,
	}
	if s.Reads.ClusterVersion() >= event.ClusterVersionNamedErasures {
		body.History = event.History{Log: s.Reads.LogID(), Ancestors: s.Reads.Ancestors()}
	}
	return body, body.Check()
}

// resumed returns the erasure that a request with this ID resumes, or nil if the ID is new. It rejects a request that
// reuses the idempotency key of another one.
func (s *Remover) resumed(id, reason string, p *ErasePlan) (*RecordedErasure, error) {
	earlier, err := s.Planner.Recorded(id)
	if earlier != nil && !earlier.IsResumedBy(p, reason) {
		return nil, task.Reject(api.CodeIDReused,
			"this Idempotency-Key belongs to erasure %s, which selected other events or had another reason: this request erased nothing; use a new key", id)
	}
	return earlier, err
}

// addRemaining records in e the unfinished workflows and the related data that remain after p. earlier is the erasure
// that r resumed, or nil.
func (s *Remover) addRemaining(ctx context.Context, e *api.Erasure, r *api.ErasureRequest, p *ErasePlan, earlier *RecordedErasure) error {
	if earlier != nil && r.Row != "" {
		combined, whole, err := s.Planner.PlanAgain(ctx, earlier, p)
		if err != nil {
			return err
		}
		p = &combined
		e.Whole = whole
		if e.Processes == nil {
			e.Processes = named(p.Continuing(nil))
		}
	}

	// For an erasure by row, report even zero unfinished workflows, because clients take a missing count for an older node.
	unfinished := p.Unfinished()
	if len(unfinished) > 0 || r.Row != "" {
		e.Started = namedStarted(unfinished)
	}

	left, err := s.Planner.FindLeft(ctx, p) // the lists are only advice, so an error just marks them as incomplete
	e.Mixed = left.Mixed
	e.Related = left.Related
	e.Tagged = left.Tagged
	e.MoreLeft = left.More || err != nil
	e.Shared = left.Shared
	return nil
}
