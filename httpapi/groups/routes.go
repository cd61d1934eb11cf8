package groups

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/events/{position}/groups", Handle: s.readHandling, Authorize: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readEventGroups", Summary: "Get an event's delivery status in each consumer group",
			Params:    request.Reads(request.Param{Name: "brief", Form: "string enum=true|false default=false", Text: "If `true`, omit which worker settled the event and when, which is slow to look up."}),
			Responses: []request.Response{{Status: 200, Form: "Handlings", Text: "The groups that the caller may see and that match the event."}},
		},
		{
			Method: "POST", Path: pathGroup + "/lease", Handle: request.WithName(s.lease), Authorize: MayWork, Traits: request.Writes | request.TakesParams,
			ID: "leaseEvents", Summary: "Lease events from a consumer group",
			Description: "Events with the same key are always delivered in order: a later event is delivered only after the earlier ones are settled, " +
				"or together with them. An event whose schema version the worker does not support is released for a newer worker. If that " +
				"leaves no events, the response is 409 `schema-unknown`.",
			Params: []request.Param{
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "A request with the same key returns the same events while the worker still holds the lease. Without a key, events are " +
					"released immediately if the response cannot be sent. A worker that shuts down should resend its last key without `wait`, " +
					"which cancels the earlier long poll if it reaches the same node."},
				request.ParamSchemas,
			},
			Body:      "LeaseRequest",
			Responses: []request.Response{{Status: 200, Form: "Leased", Text: "The events."}},
		},
		{
			Method: "POST", Path: pathGroup + "/settle", Handle: request.WithName(s.settleWork), Authorize: MayWork, Traits: request.Writes | request.EndsWork,
			ID: "settleEvents", Summary: "Acknowledge, retry or park leased events",
			Description: "Each result succeeds or fails independently. To acknowledge an event atomically with an append, use `settles` in `POST /v1/append`.",
			Body:        "SettleRequest",
			Responses:   []request.Response{{Status: 200, Form: "Settled", Text: "The status of each result."}},
		},
		{
			Method: "PUT", Path: pathGroup, Handle: request.WithName(s.defineGroup), Authorize: request.MayDefineHere, Traits: request.Writes,
			Repeat: s.repeatGroup,
			ID:     "defineGroup", Summary: "Create or update a consumer group",
			Body: "GroupDefinition",
			Responses: []request.Response{
				{Status: 201, Form: "Group", Text: "The group was created.", Headers: "Location"},
				{Status: 200, Form: "Group", Text: "The group already existed and now has the given options, such as `lease`.", Headers: "Location"},
			},
		},
		{
			Method: "GET", Path: pathGroup, Handle: request.Rechecked(checkSees, s.readGroup), Authorize: maySeeGroup, Traits: request.TakesParams,
			ID: "readGroup", Summary: "Get a consumer group and its state",
			Params:    request.Reads(),
			Responses: []request.Response{{Status: 200, Form: "Group", Text: "The group, with counts computed by the responding node."}},
		},
		{
			Method: "DELETE", Path: pathGroup, Handle: request.WithName(s.deleteGroup), Authorize: MayControl, Traits: request.Writes,
			Repeat: request.RepeatNothing,
			ID:     "deleteGroup", Summary: "Delete a consumer group",
			Description: "Outstanding deliveries can no longer be acknowledged.",
			Responses:   []request.Response{{Status: 204, Text: "The group is deleted."}},
		},
		{
			Method: "GET", Path: "/v1/groups", Handle: s.listGroups, Authorize: mayListGroups, Traits: request.TakesParams,
			ID: "listGroups", Summary: "List consumer groups and their state",
			Description: "Counting events takes time, so a page may have a `next` URL even if it has fewer than `limit` groups.",
			Params: request.Reads(
				request.Param{Name: "after", Form: "string", Text: "Return only groups whose names sort after this one. The `next` URL sets it."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of groups per page."},
			),
			Responses: []request.Response{{Status: 200, Form: "Groups", Text: "The groups that the caller may see."}},
		},
		{
			Method: "POST", Path: pathPause, Handle: request.WithName(s.setPaused), Authorize: MayControl, Traits: request.Writes,
			Repeat: s.repeatGroup,
			ID:     "pauseGroup", Summary: "Pause a consumer group",
			Description: "No more events are delivered. Workers can still settle the events that they have leased.",
			Body:        "EmptyJson",
			BodyText:    "`{}` or an empty body.",
			Responses:   []request.Response{{Status: 200, Form: "Group", Text: "The updated group."}},
		},
		{
			Method: "POST", Path: pathGroup + "/resume", Handle: request.WithName(s.setPaused), Authorize: MayControl, Traits: request.Writes,
			Repeat: s.repeatGroup,
			ID:     "resumeGroup", Summary: "Resume a paused consumer group",
			Body:      "EmptyJson",
			BodyText:  "`{}` or an empty body.",
			Responses: []request.Response{{Status: 200, Form: "Group", Text: "The updated group."}},
		},
		{
			Method: "POST", Path: pathGroup + "/seek", Handle: request.WithName(s.seekGroup), Authorize: MayControl, Traits: request.Writes,
			Repeat: s.repeatGroup,
			ID:     "seekGroup", Summary: "Move a consumer group to a position or time",
			Description: "Delivery pauses until all leases are settled or expired. If that takes more than 30s, the request fails with 503 `timeout`. " +
				"If another client pauses, resumes or moves the group in the meantime, it fails with 409 `cluster-conflict`. In both cases the " +
				"group is not moved. A successful seek clears the list of parked events.",
			Body:      "GroupSeek",
			Responses: []request.Response{{Status: 200, Form: "Group", Text: "The updated group."}},
		},
		{
			Method: "GET", Path: pathGroup + "/delayed", Handle: request.Rechecked(CheckWork, s.listDelayed), Authorize: MayWork, Traits: request.TakesParams,
			ID: "listDelayed", Summary: "List events that are waiting for a delayed retry",
			Params: request.Reads(
				request.Param{Name: "after", Form: "time.Time", Text: "Return only events that are due after this time. The `next` URL sets it."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of events per page. Events that are due at the same time stay on one page, even if that exceeds the limit."},
			),
			Responses: []request.Response{{Status: 200, Form: "DelayedEvents", Text: "The events."}},
		},
		{
			Method: "GET", Path: pathParked, Handle: request.Rechecked(CheckWork, s.listParked), Authorize: MayWork, Traits: request.TakesParams,
			ID: "listParked", Summary: "List parked (dead-lettered) events",
			Params: request.Reads(
				request.Param{Name: "after", Form: "Place", Text: "Return only events after this position. The `next` URL sets it."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of events per page."},
				request.Param{Name: "cause", Form: "string", Text: "Return only events with this cause, as reported by `GET /v1/attention`."},
			),
			Responses: []request.Response{{Status: 200, Form: "ParkedEvents", Text: "The events."}},
		},
		{
			Method: "POST", Path: pathParked + "/retry", Handle: request.WithName(s.decideParked), Authorize: MayControl, Traits: request.Writes,
			Repeat: repeatParked,
			ID:     "retryParked", Summary: "Redeliver parked or delayed events",
			Description: "A parked event is redelivered out of order if later events with its key have been processed. From cluster version 5, a " +
				"delayed event becomes available immediately.",
			Body:      "ParkedRequest",
			Responses: []request.Response{{Status: 200, Form: "ParkedDecided", Text: "The number of events affected."}},
		},
		{
			Method: "POST", Path: pathParked + "/drop", Handle: request.WithName(s.decideParked), Authorize: MayControl, Traits: request.Writes,
			Repeat: repeatParked,
			ID:     "dropParked", Summary: "Drop parked events without processing them",
			Body:      "ParkedRequest",
			Responses: []request.Response{{Status: 200, Form: "ParkedDecided", Text: "The number of events affected."}},
		},
		{
			Method: "POST", Path: "/v1/cluster/resume", Handle: s.resumeWork, Authorize: request.MayAdminister, Traits: request.Writes,
			Repeat: request.RepeatNothing,
			ID:     "resumeWork", Summary: "Resume consumer groups and timers after a restore or recovery",
			Description: "They are suspended until this call, so that a cluster restored to test a backup causes no side effects such as messages to customers.",
			Body:        "EmptyJson",
			BodyText:    "`{}` or an empty body.",
			Responses:   []request.Response{{Status: 204, Text: "Groups deliver events and timers fire again."}},
		},
	}
}
