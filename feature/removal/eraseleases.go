package removal

import (
	"context"
	"math"
	"slices"

	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/group"
)

// leasingGroups returns the consumer groups whose workers may hold the data that the plan selects, because they leased an event
// before that data was erased. The event may have been deleted since. now is the timestamp that a new event would get.
func (p *ErasePlan) leasingGroups(ctx context.Context, m fsm.Reader, now int64) (names []string, err error) {
	v := m.View(0)
	defer v.Close()
	isErased := len(p.Positions) == 0 && p.LastErasurePosition > 0
	for _, g := range m.Groups().All() {
		runsWorkflows := WorkflowOf(m, g) != nil
		holdsData := false
		// A leased key falls due when its lease expires.
		err := group.EachDue(v.State(), g, group.Span{Since: now + 1, Until: math.MaxInt64}, func(due group.Due) (bool, error) {
			row, err := group.RowOf(v.State(), g, due.ID)
			if err != nil {
				return false, err
			}
			isLeased := row != nil && !row.Parked && len(row.Open) > 0
			if !isLeased {
				return true, ctx.Err()
			}

			// The fencing token is the position at which the lease was granted.
			holdsEvent := slices.ContainsFunc(row.Open, func(position uint64) bool {
				return p.isSelected(position) && !v.Erasures.ErasedBefore(position, row.Fence)
			})
			// A workflow's worker receives the whole history, whichever event it has leased.
			precedesErasure := !isErased || row.Fence < p.LastErasurePosition
			holdsHistory := runsWorkflows && precedesErasure && p.selectsWorkflow(g.Name, due.ID.Key)
			holdsData = holdsEvent || holdsHistory
			return !holdsData, ctx.Err()
		})
		if err != nil {
			return nil, err
		}
		if holdsData {
			names = append(names, g.Name)
		}
	}
	return names, nil
}

// selectsWorkflow reports whether the plan selects the history of the workflow with this definition name and tag.
func (p *ErasePlan) selectsWorkflow(name, tag string) bool {
	target := &p.expandedTarget
	if target.IsTenant && access.IsTenantTag(target.StreamPrefix, tag) {
		return true
	}
	return target.IncludeWorkflows && slices.ContainsFunc(p.StartedWorkflows, func(s StartedWorkflow) bool {
		return s.Tag == tag && s.Definition.Name == name
	})
}
