package processes

import (
	"cairn/client/api"
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "POST", Path: "/v1/processes/{name}/report", Handle: request.WithName(s.report), Authorize: groups.MayWork, Traits: request.Writes | request.TakesParams | request.MayEndWork,
			ID: "reportProcess", Summary: "Report the progress of a durable workflow (process)",
			Description: "The node determines the next action and records it on behalf of the caller. A report can safely be resent to any node. " +
				"`feature/process/DESIGN.md` describes the protocol.",
			Params:    []request.Param{request.ParamSchemas},
			Body:      "ProcessReport",
			Responses: []request.Response{{Status: 200, Form: "ProcessReply", Text: "How the workflow function should continue."}},
		},
		s.commandRoute(api.CommandCancel, groups.MayWork, "Cancel a workflow and compensate its steps",
			"No new steps start, except compensations (`undo`). Requires the same permissions as a worker."),
		s.commandRoute(api.CommandEnd, groups.MayWork, "Terminate a workflow permanently, without compensation", "Requires the same permissions as a worker."),
		s.commandRoute(api.CommandWake, groups.MayWork, "Wake a sleeping workflow", "If the wait has a timeout, it times out now. Requires the same permissions as a worker."),
		s.commandRoute(api.CommandRetry, groups.MayControl, "Retry a workflow that is parked or backing off after a failure",
			"If a step's outcome is unknown, resolve it with `result` or `not_done`. With `removed` or `inserted`, it also applies to a workflow that is waiting or running."),
		s.commandRoute(api.CommandRerun, groups.MayControl, "Run a failed workflow again",
			"Completed steps keep their results, except for those that `undoes` and `repeat` name, which run again with new idempotency keys. "+
				"Requires cluster version 11."),
		s.commandRoute(api.CommandStart, groups.MayControl, "Start a workflow whose start event was skipped",
			"The workflow begins with the oldest start event that has its tag, and receives the events since then. A workflow that has run does not start again."),
		{
			Method: "GET", Path: "/v1/processes/{name}/cancellations", Handle: request.WithName(s.listCancellations), Authorize: groups.MayWork, Traits: request.TakesParams,
			ID: "listProcessCancellations", Summary: "List cancelled workflows that have not finished yet",
			Description: "Requires the same permissions as a worker.",
			Params:      request.Lists(),
			Responses:   []request.Response{{Status: 200, Form: "ProcessCancellations", Text: "The pending cancellations."}},
		},
		{
			Method: "GET", Path: "/v1/processes/{name}/finished", Handle: request.WithName(s.listFinished), Authorize: groups.MayWork, Traits: request.TakesParams,
			ID: "listFinishedProcesses", Summary: "List finished workflows and ignored start events",
			Description: "Requires the same permissions as a worker, and omits workflows whose streams the caller may not read. A page can be " +
				"short or empty, so continue until `next` is absent.",
			Params: request.Reads(
				request.Param{Name: "outcome", Form: "string enum=completed|failed|cancelled|terminated|erased|ignored", Text: "Match this outcome."},
				request.Param{Name: "from_time", Form: "time.Time", Text: "Match outcomes at or after this time."},
				request.Param{Name: "to_time", Form: "time.Time", Text: "Match outcomes before this time."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of items per page."},
				request.Param{Name: "after", Form: "uint min=1", Text: "Cursor of the previous page. The `next` URL sets it."},
			),
			Responses: []request.Response{{Status: 200, Form: "FinishedProcesses", Text: "A page of outcomes, newest first."}},
		},
		{
			Method: "PUT", Path: "/v1/processes/{name}", Handle: request.WithName(s.define), Authorize: groups.MayWork, Traits: request.Writes,
			Repeat: request.RepeatNothing,
			ID:     "defineProcesses", Summary: "Define a workflow, or add event types to it",
			Description: "Creates the workflow's consumer group and the projection that lists its instances. The `admin` permission, or `define` for " +
				"the name, is required only if the group must change. The group's other settings are preserved.",
			Body:      "ProcessDefinition",
			Responses: []request.Response{{Status: 204, Text: "The group delivers every event type that the workflow subscribes to."}},
		},
	}
}

func (s *Service) commandRoute(to string, may func(*request.Exchange) error, summary, more string) request.Route {
	return request.Route{
		Method: "POST", Path: "/v1/processes/{name}/" + to, Handle: s.command(to), Authorize: may, Traits: request.Writes,
		Repeat: request.RepeatOwn,
		ID:     to + "Process", Summary: summary,
		Description: more + " If the workflow's state does not allow the command, the response is 409 `condition-failed` and nothing changes.",
		Body:        "ProcessCommand",
		Responses:   []request.Response{{Status: 200, Form: "ProcessAnswer", Text: "A description of the command's effect."}},
	}
}
