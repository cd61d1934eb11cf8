package timers

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/timers", Handle: s.listTimers, May: request.MayAdminister, Traits: request.TakesParams,
			ID: "listTimers", Summary: "List the timers that wait",
			More: "The earliest comes first.",
			Params: []request.Param{
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Most timers of a page."},
				{Name: "after", Form: "string", Text: "Where the page begins; `next` of the page before has it."},
			},
			Answers: []request.Given{{Status: 200, Form: "Timers", Text: "A page of timers."}},
		},
		{
			Method: "GET", Path: "/v1/timers/{id}", Handle: s.readTimer, May: request.MayAppendSomewhere,
			ID: "readTimer", Summary: "Read a timer",
			Answers: []request.Given{{Status: 200, Form: "Timer", Text: "The timer."}},
		},
		{
			Method: "DELETE", Path: "/v1/timers/{id}", Handle: s.cancelTimer, May: request.MayAppendSomewhere, Traits: request.Writes,
			ID: "cancelTimer", Summary: "Cancel a timer",
			More: "A timer that has ended already is refused with `already-settled`. " +
				"If a process still sleeps until the timer fires, its event is appended at once: the time of the wait is up.",
			Answers: []request.Given{{Status: 200, Form: "Timer", Text: "The cancelled timer."}},
		},
	}
}
