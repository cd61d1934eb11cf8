package timers

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	byQuery := []request.Param{{Name: "id", Form: "string", Text: "The timer's ID, with `-` in its place in the path. Prefer this form, because " +
		"timer IDs contain slashes, which some proxies reject or rewrite in a path."}}
	return []request.Route{
		{
			Method: "GET", Path: "/v1/timers", Handle: s.listTimers, Authorize: request.MayAdminister, Traits: request.TakesParams,
			ID: "listTimers", Summary: "List pending or refused scheduled appends (timers)",
			Description: "Pending timers are ordered by due time, earliest first. Refused timers are ordered by refusal, latest first, and a page of " +
				"them may be empty although it has `next`.",
			Params: []request.Param{
				{Name: "state", Form: "string enum=waiting|refused default=waiting", Text: "Which timers to list."},
				{Name: "unexpected", Form: "Flag", Text: "With `state=refused`: if `true`, omits the timers that ended because one of their conditions failed."},
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of timers per page."},
				{Name: "after", Form: "string", Text: "Pagination cursor, from the `next` URL of the previous page."},
			},
			Responses: []request.Response{{Status: 200, Form: "Timers", Text: "A page of timers."}},
		},
		{
			Method: "GET", Path: "/v1/timers/{id}", Handle: s.readTimer, Authorize: request.MayAppendSomewhere, Traits: request.TakesParams,
			ID: "readTimer", Summary: "Get a scheduled append", Params: byQuery,
			Responses: []request.Response{{Status: 200, Form: "Timer", Text: "The timer."}},
		},
		{
			Method: "DELETE", Path: "/v1/timers/{id}", Handle: s.cancelTimer, Authorize: request.MayAppendSomewhere, Traits: request.Writes | request.TakesParams,
			Repeat: request.RepeatOwn,
			ID:     "cancelTimer", Summary: "Cancel a scheduled append", Params: byQuery,
			Description: "Returns `already-settled` if the timer has already fired or failed. If a workflow is still waiting for the timer, the " +
				"timer's event is appended immediately, so that the wait times out.",
			Responses: []request.Response{{Status: 200, Form: "Timer", Text: "The cancelled timer."}},
		},
	}
}
