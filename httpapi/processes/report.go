package processes

import (
	"fmt"
	"maps"
	"net/http"

	"cairn/client/api"
	"cairn/feature/process"
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// report handles POST /v1/processes/{name}/report.
func (s *Service) report(x *request.Exchange, name string) error {
	p := x.Params()
	x.Schemas = p.Schemas()
	if p.Err != nil {
		return p.Err
	}

	x.PinsKnown = true // workers of every release send their pins with a report
	var r api.ProcessReport
	if err := readForm(x, request.MaxBody, &r); err != nil {
		return err
	}
	if r.Position == 0 || r.Fence <= r.Position {
		return request.Problemf(api.CodeInvalidRequest, "fence: must be that of the delivery, and position that of its event")
	}

	isLimited := x.Meter.IsLimited()
	if err := x.Meter.Admit(r.Did != nil); err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.groups.HasFence(ctx, max(r.Fence, r.Last), x.Log); err != nil {
		return err
	}

	g, err := s.groups.Named(ctx, name)
	if err != nil {
		return err
	}
	schemaCount := s.Reads.Catalog().Types().Count()
	var workflow *process.Group
	err = s.Confirmed(ctx, func() error {
		g = s.Reads.Groups().Find(name)
		workflow = s.workflows.Of(g)
		if workflow == nil {
			return request.Problemf(api.CodeInvalidRequest, "group %s runs no workflows: define them with PUT /v1/processes/%[1]s", name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := groups.CheckWork(x, name); err != nil { // check again, because the group may have been defined while the body was being read
		return err
	}
	if r.Opens && g.StartType == "" { // the worker defined the group before the cluster was upgraded
		if err := s.groups.SetStartType(ctx, g, r.Begins); err != nil && !request.HasCode(err, api.CodeConditionFailed) {
			return s.ChangeError(err)
		}
	}

	log, err := s.logOf(ctx, x, g)
	if err != nil {
		return err
	}
	adopted := log.form.Know(append([]string{r.Begins}, r.Hears...))
	// Get the cache before reading, so that data from before an erasure cannot enter a cache created after it. The key
	// counts the schemas, because one may have become active since the conversion was chosen.
	cache, err := s.workflows.CacheFor(fmt.Sprintf("%d %s%q", schemaCount, x.Schemas, adopted))
	if err != nil {
		return err
	}

	if r.Opens {
		s.initOutcomes(name)
	}
	s.countOutcomes(workflow)
	workflow.Pins = x.Schemas
	ignored := false
	workflow.IgnoredStart = func(uint64) { ignored = true }
	reply, err := process.Report(ctx, log, workflow, &r, cache)
	if err != nil {
		return s.ChangeError(err)
	}
	if ignored {
		if err := log.recordIgnored(ctx, workflow, r.Position); err != nil {
			return s.ChangeError(err)
		}
	}
	if reply.Leave != nil && reply.Leave.How == api.LeaveDone {
		settled, err := s.groups.AcknowledgeForWorkflow(ctx, g, r.Position, r.Fence)
		if err != nil {
			return s.ChangeError(err)
		}
		if settled {
			reply.Leave = &api.ProcessLeave{How: api.LeaveSettled}
		}
	}

	reply.Ahead = reply.Ahead && !isLimited // a limited worker must ask before its next step, and is rejected then
	reply.Position = max(s.Applied(), reply.Last)
	reply.ClusterVersion = s.Reads.ClusterVersion()
	if r.Opens && reply.Leave == nil {
		names := keyNames(log.form.Types)
		maps.Copy(names, reply.KeyNames) // the new keys of a rerun take precedence
		reply.KeyNames = names
	}
	x.SetPosition(reply.Position)
	return x.AnswerJSON(http.StatusOK, &reply)
}
