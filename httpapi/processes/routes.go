package processes

import (
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "POST", Path: "/v1/processes/{name}/report", Handle: request.WithName(s.report), May: groups.MayWork, Traits: request.Writes | request.TakesParams,
			ID: "reportProcess", Summary: "Say what the function of a process came to",
			More: "The node decides what follows, and stores it in the name of the caller. A report may be sent again, to any node. " +
				"`internal/flow/DESIGN.md` describes the protocol.",
			Params:  []request.Param{request.ParamSchemas},
			Body:    "ProcessReport",
			Answers: []request.Given{{Status: 200, Form: "ProcessReply", Text: "How the function goes on."}},
		},
		{
			Method: "PUT", Path: "/v1/processes/{name}", Handle: request.WithName(s.define), May: groups.MayWork, Traits: request.Writes,
			ID: "defineProcesses", Summary: "Define the group of processes and their list, or add types to it",
			More:    "It needs the right admin only if the group has to change. The group's other settings stay.",
			Body:    "ProcessDefinition",
			Answers: []request.Given{{Status: 204, Text: "The group hands out all that the processes hear."}},
		},
	}
}
