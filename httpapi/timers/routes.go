package timers

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/timers", Handle: s.listTimers, May: request.MayAdminister, Traits: request.TakesParams,
			ID: "listTimers", Summary: "List pending scheduled appends (timers)",
			More: "Timers are ordered by due time, earliest first.",
			Params: []request.Param{
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of timers per page."},
				{Name: "after", Form: "string", Text: "Pagination cursor, from the `next` URL of the previous page."},
			},
			Answers: []request.Given{{Status: 200, Form: "Timers", Text: "A page of timers."}},
		},
		{
			Method: "GET", Path: "/v1/timers/{id}", Handle: s.readTimer, May: request.MayAppendSomewhere,
			ID: "readTimer", Summary: "Get a scheduled append",
			Answers: []request.Given{{Status: 200, Form: "Timer", Text: "The timer."}},
		},
		{
			Method: "DELETE", Path: "/v1/timers/{id}", Handle: s.cancelTimer, May: request.MayAppendSomewhere, Traits: request.Writes,
			ID: "cancelTimer", Summary: "Cancel a scheduled append",
			More: "Returns `already-settled` if the timer has already fired or failed. If a workflow is still waiting for the timer, the " +
				"timer's event is appended immediately, so that the wait times out.",
			Answers: []request.Given{{Status: 200, Form: "Timer", Text: "The cancelled timer."}},
		},
	}
}
