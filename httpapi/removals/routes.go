package removals

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "DELETE", Path: "/v1/streams/{stream}", Handle: request.WithStream(s.deleteStream), May: mayDeleteHere, Traits: request.Writes | request.TakesParams,
			ID: "deleteStream", Summary: "Delete a stream, or its first versions",
			More: "From then on no node returns the events. The stream is as if it were new, but its versions go on, and ids of its events stay " +
				"used. Rows of the stream end with it; totals keep what they have counted. To delete it again changes nothing. It needs the " +
				"right `delete`, and cluster version 5.",
			Params: []request.Param{
				{Name: "before", Form: "uint64 min=1", Text: "Only versions before this one, which stays. Left out: the whole stream."},
				{Name: "by", Form: "string max=1024", Text: "Who wants it. It stands in the log for good, in `$deletions`."},
				{Name: "dry_run", Form: "Flag", Text: "`true`: say what it would do, and delete nothing."},
				{Name: "If-Match", Form: "string", Text: "`\"7\"`: only if the stream is at version 7, as a dry run said. Else 412."},
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "Makes a retry safe: if the same key has deleted this already, events that the stream has got since stay."},
			},
			Answers: []request.Given{{Status: 200, Form: "DeletionPlan|Deletion", Text: "The events are deleted; or what a dry run says."}},
		},
		{
			Method: "POST", Path: "/v1/erasures", Handle: s.erase, May: request.MayAdminister, Traits: request.Writes | request.TakesParams,
			ID: "erase", Summary: "Erase the payloads of events",
			More: "Data and meta are shown to nobody from then on, and removed from all files of all nodes after that. Positions, types, ids, " +
				"tags and every proof stay. It needs cluster version 3.",
			Params: []request.Param{
				{Name: "dry_run", Form: "Flag", Text: "`true`: say what it would hit, and erase nothing."},
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "Makes a retry safe that names a row, which is gone after the first attempt."},
			},
			Body: "ErasureRequest",
			Answers: []request.Given{
				{Status: 202, Form: "Erasure", Text: "They are erased for all readers. `nodes` has the one that was asked.", Headers: "Location"},
				{Status: 200, Form: "ErasurePlan|Erasure", Text: "What a dry run says; or an earlier erasure, after which there was nothing left to erase."},
			},
		},
		{
			Method: "GET", Path: "/v1/erasures", Handle: s.listErasures, May: request.MayAdminister, Traits: request.TakesParams,
			ID: "listErasures", Summary: "List all erasures",
			Params:  request.Reads(request.Param{Name: "position", Form: "Place", Text: "Only the first erasure of the event at this position."}),
			Answers: []request.Given{{Status: 200, Form: "ListErasuresJson", Text: "The oldest first, without `nodes`."}},
		},
		{
			Method: "GET", Path: "/v1/erasures/{id}", Handle: s.readErasure, May: request.MayAdminister, Traits: request.TakesParams | request.ForNodes,
			ID: "readErasure", Summary: "Tell how far an erasure is on each node",
			Params: []request.Param{
				{Name: "id", Form: "/string", Text: "Id of the erasure."},
				{Name: "nodes", Form: "string enum=all|self default=all", Text: "`self`: only the node that is asked."},
			},
			Answers: []request.Given{{Status: 200, Form: "Erasure", Text: "The erasure."}},
		},
		{
			Method: "PUT", Path: pathExpiry, Handle: s.setExpiry, May: request.MayAdminister, Traits: request.Writes | request.TakesParams,
			ID: "setExpiry", Summary: "End the streams of a category some time after their last event",
			More: "Each stream is deleted for good, as with `DELETE /v1/streams/{stream}`, that long after its last event. It waits for groups " +
				"that have yet to settle its events, and for timers that will append to it. It needs the right to administer, and cluster " +
				"version 5.",
			Params:  []request.Param{{Name: "dry_run", Form: "Flag", Text: "`true`: say how many streams would end at once, and change nothing."}},
			Body:    "ExpirySetting",
			Answers: []request.Given{{Status: 200, Form: "ExpiryRule", Text: "The rule is in force; or what a dry run says."}},
		},
		{
			Method: "DELETE", Path: pathExpiry, Handle: s.endExpiry, May: request.MayAdminister, Traits: request.Writes,
			ID: "endExpiry", Summary: "End a rule",
			More:    "Streams that it has deleted stay deleted.",
			Answers: []request.Given{{Status: 204, Text: "The streams of the category stay."}},
		},
		{
			Method: "GET", Path: "/v1/expiry", Handle: s.listExpiry, May: request.MayAdminister, Traits: request.TakesParams,
			ID: "listExpiry", Summary: "The rules that end streams, and what holds space",
			More:    "The answering node counts the streams that are due. It needs the right to administer.",
			Params:  request.Reads(),
			Answers: []request.Given{{Status: 200, Form: "Expiry", Text: "The rules."}},
		},
	}
}
