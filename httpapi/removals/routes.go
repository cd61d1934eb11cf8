package removals

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "DELETE", Path: "/v1/streams/{stream}", Handle: request.WithStream(s.deleteStream), Authorize: authorizeStreamDeletion, Traits: request.Writes | request.TakesParams,
			ID: "deleteStream", Summary: "Delete or truncate a stream",
			Description: "After the deletion no node returns the events. The stream behaves like a new one, except that version numbers continue and " +
				"its event IDs remain used. Read model rows keyed by the stream are deleted with it; totals keep what they have counted. " +
				"Repeating the deletion has no effect. Requires the `delete` permission and cluster version 5.",
			Params: []request.Param{
				{Name: "before", Form: "uint64 min=1", Text: "Delete only the versions below this one. If omitted, the whole stream is deleted."},
				{Name: "by", Form: "string max=1024", Text: "Identifies the requester. It is stored permanently in the `$deletions` stream."},
				{Name: "dry_run", Form: "Flag", Text: "If `true`, report the effect without deleting anything."},
				{Name: "If-Match", Form: "string", Text: "The expected stream version, such as `\"7\"`, typically from a dry run. A mismatch returns 412."},
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "Makes retries safe: no request with this key deletes events that were appended after the first one took effect or was answered."},
			},
			Responses: []request.Response{{Status: 200, Form: "DeletionPlan|Deletion", Text: "The completed deletion, or the result of a dry run."}},
		},
		{
			Method: "DELETE", Path: "/v1/streams", Handle: s.deleteStreams, Authorize: authorizePrefixDeletion, Traits: request.Writes | request.TakesParams,
			ID: "deleteStreams", Summary: "Delete all streams with a prefix",
			Description: "Deletes the streams in batches of up to 1,000, so repeat the request after an error. A stream that is written during the " +
				"request may remain. Requires the `delete` permission for the whole prefix.",
			Params: []request.Param{
				{Name: "prefix", Form: "string min=1 required", Text: "The beginning of the stream names, such as `acme.` for a tenant."},
				{Name: "by", Form: "string max=1024", Text: "Identifies the requester. It is stored permanently in the `$deletions` stream."},
				{Name: "dry_run", Form: "Flag", Text: "If `true`, report the effect without deleting anything."},
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "Makes retries safe: no request with this key deletes events that were appended after the first one took effect or was answered."},
			},
			Responses: []request.Response{{Status: 200, Form: "PrefixDeletion", Text: "The completed deletion, or the result of a dry run."}},
		},
		{
			Method: "POST", Path: "/v1/erasures", Handle: s.erase, Authorize: request.MayAdminister, Traits: request.Writes | request.TakesParams,
			ID: "erase", Summary: "Erase event payloads (GDPR erasure)",
			Description: "Data and metadata are hidden from all readers immediately, and then removed from the files on every node. Positions, types, " +
				"IDs, tags and proofs remain. Requires cluster version 3.",
			Params: []request.Param{
				{Name: "dry_run", Form: "Flag", Text: "If `true`, report the affected events without erasing anything."},
				{Name: "Idempotency-Key", Form: "string min=1 max=240", Text: "A retry with the same key resumes the erasure under the same ID, and keeps the events that were appended since it began. " +
					"Needed to retry an erasure by row, because the first attempt removes the row. " +
					"A rejection is final for the key. Reusing a key for another selection returns 409 `id-reused`."},
			},
			Body: "ErasureRequest",
			Responses: []request.Response{
				{Status: 202, Form: "Erasure", Text: "The payloads are hidden from all readers. `nodes` contains only the responding node.", Headers: "Location"},
				{Status: 200, Form: "ErasurePlan|Erasure", Text: "The result of a dry run, or an earlier erasure that left nothing to erase."},
			},
		},
		{
			Method: "GET", Path: "/v1/erasures", Handle: s.listErasures, Authorize: request.MayAdminister, Traits: request.TakesParams,
			ID: "listErasures", Summary: "List all erasures",
			Params:    request.Lists(request.Param{Name: "position", Form: "Place", Text: "Return only the first erasure of the event at this position."}),
			Responses: []request.Response{{Status: 200, Form: "ListErasuresJson", Text: "The erasures, oldest first, without `nodes`."}},
		},
		{
			Method: "GET", Path: "/v1/erasures/{id}", Handle: s.readErasure, Authorize: request.MayAdminister, Traits: request.TakesParams | request.ForNodes,
			ID: "readErasure", Summary: "Get the progress of an erasure on each node",
			Params: []request.Param{
				{Name: "id", Form: "/string", Text: "ID of the erasure."},
				{Name: "nodes", Form: "string enum=all|self default=all", Text: "With `self`, report only on the responding node."},
			},
			Responses: []request.Response{{Status: 200, Form: "Erasure", Text: "The erasure."}},
		},
		{
			Method: "PUT", Path: pathExpiry, Handle: s.setExpiry, Authorize: request.MayAdminister, Traits: request.Writes | request.TakesParams,
			Repeat: s.repeatExpiry,
			ID:     "setExpiry", Summary: "Set the expiry (retention) rule of a category",
			Description: "Each stream in the category is permanently deleted, as by `DELETE /v1/streams/{stream}`, once the given time has passed " +
				"since its last event. Deletion waits for consumer groups that have not finished with the stream's events, and for scheduled " +
				"appends to it. From cluster version 11, a pattern such as `*.session-*` in place of the category covers the category " +
				"`TENANT.session` of every tenant, unless that has its own rule. Requires the `admin` permission and cluster version 5.",
			Params:    []request.Param{{Name: "dry_run", Form: "Flag", Text: "If `true`, report how many streams would expire immediately, without changing anything."}},
			Body:      "ExpirySetting",
			Responses: []request.Response{{Status: 200, Form: "ExpiryRule", Text: "The active rule, or the result of a dry run."}},
		},
		{
			Method: "DELETE", Path: pathExpiry, Handle: s.endExpiry, Authorize: request.MayAdminister, Traits: request.Writes,
			Repeat: request.RepeatNothing,
			ID:     "endExpiry", Summary: "Remove an expiry rule",
			Description: "Streams that have already expired are not restored.",
			Responses:   []request.Response{{Status: 204, Text: "Streams in the category no longer expire."}},
		},
		{
			Method: "GET", Path: "/v1/expiry", Handle: s.listExpiry, Authorize: request.MayAdminister, Traits: request.TakesParams,
			ID: "listExpiry", Summary: "List expiry rules and projections that retain deleted data",
			Description: "The responding node counts the streams that are due for deletion. Requires the `admin` permission.",
			Params:      request.Lists(request.Param{Name: "brief", Form: "Flag", Text: "If `true`, count nothing. Each rule then has only `category` and `after`, with `streams` 0 and `more` set, and `space` is empty."}),
			Responses:   []request.Response{{Status: 200, Form: "Expiry", Text: "The rules."}},
		},
	}
}
