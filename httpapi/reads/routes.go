package reads

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: request.PathStreamEvents, Handle: request.WithStream(s.readStream), Authorize: request.MayReadHere, Traits: request.TakesParams,
			ID: "readStream", Summary: "Read or subscribe to a stream",
			Params: []request.Param{
				{Name: "from", Form: "uint64 min=1", Text: "The first version to return. Defaults to the stream's first version, or its last with `order=desc`. A value of 2 or more " +
					"implies that the client has all earlier versions. If events that it may be missing were deleted, or the stream was deleted " +
					"and recreated, the response is 410 `deleted`."},
				request.ParamLimit,
				request.ParamOrder,
				request.ParamAtPosition,
				request.ParamFollow,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAccept,
				request.ParamLastEventId,
				request.ParamPreview,
				{Name: "type", Form: "[]string", Text: "Match events of this type. If repeated, any of the types matches."},
				{Name: "tag", Form: "[]string", Text: "Match events with this tag. If repeated, all tags are required."},
				request.ParamBasis,
				request.ParamPages,
			},
			Responses: []request.Response{{Status: 200, Form: "StreamEventPage application/x-ndjson=FollowLine application/vnd.cairn.frames=string application/cloudevents-batch+json=CloudEvents " +
				"text/event-stream=ReadStreamEventStream", Text: "The events. If the stream does not exist, a subscription waits for its first event and a plain read returns 404.", Headers: "Cairn-Rewritten Cairn-System-Versions Link ETag"}},
		},
		{
			Method: "GET", Path: "/v1/events", Handle: s.readEvents, Authorize: mayReadChosen, Traits: request.TakesParams,
			ID: "readEvents", Summary: "Read or subscribe to the whole log",
			Params: []request.Param{
				request.ParamAfter,
				request.ParamBefore,
				request.ParamLimit,
				request.ParamOrder,
				{Name: "type", Form: "[]string", Text: "Match events of this type. If repeated, any of the types matches."},
				{Name: "tag", Form: "[]string", Text: "Match events with this tag. If repeated, all tags are required."},
				{Name: "category", Form: "string min=1", Text: "Match streams in this category, which is the part of the name before the first `-`."},
				{Name: "stream_prefix", Form: "string", Text: "Match streams whose names have this prefix."},
				{Name: "from_time", Form: "time.Time", Text: "Match events at or after this time (RFC 3339)."},
				{Name: "to_time", Form: "time.Time", Text: "Match events before this time."},
				{Name: "correlation_id", Form: "string min=1", Text: "Match events with this correlation ID."},
				{Name: "causation_id", Form: "string min=1", Text: "Match events with this causation ID."},
				{Name: "compensates", Form: "string min=1", Text: "Match events that compensate the event with this ID. IDs are unique only within a stream."},
				request.ParamAtPosition,
				request.ParamFollow,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAccept,
				request.ParamLastEventId,
				{Name: "system", Form: "string enum=true|false default=true", Text: "If `false`, exclude system events (`$` streams)."},
				request.ParamPreview,
				{Name: "text", Form: "string min=2", Text: "Match events that contain this text in a data or metadata value, ignoring case. The search scans every event, so a page ends " +
					"after one second even if it is empty. `before` or `after` in its `next` URL shows the progress. Not supported for " +
					"subscriptions."},
				{Name: "projection", Form: "string", Text: "With `row`, match the events of one row of this projection, which must not be keyed by stream. This uses the projection as " +
					"an index on event data. It also requires permission to read the projection. Not supported for subscriptions."},
				{Name: "row", Form: "string", Text: "Key of the row."},
				request.ParamBasis,
				request.ParamPages,
			},
			Responses: []request.Response{{Status: 200, Form: "EventPage application/x-ndjson=FollowLine application/vnd.cairn.frames=string application/cloudevents-batch+json=CloudEvents " +
				"text/event-stream=ReadEventsEventStream", Text: "Events.", Headers: "Cairn-Rewritten Cairn-System-Versions Link"}},
		},
		{
			Method: "GET", Path: "/v1/events/{position}", Handle: s.readEvent, Authorize: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readEvent", Summary: "Read the event at a position",
			Params: []request.Param{
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAcceptOne,
				request.ParamPreview,
			},
			Responses: []request.Response{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "GET", Path: "/v1/streams/{stream}/events/{version}", Handle: request.WithStream(s.readVersion), Authorize: request.MayReadHere, Traits: request.TakesParams,
			ID: "readVersion", Summary: "Read the event at a stream version",
			Params: []request.Param{
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAcceptOne,
				request.ParamPreview,
			},
			Responses: []request.Response{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "GET", Path: "/v1/streams/{stream}/ids/{id}", Handle: request.WithStream(s.readID), Authorize: request.MayReadHere, Traits: request.TakesParams,
			ID: "readID", Summary: "Read a stream's event by ID",
			Params: []request.Param{
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAcceptOne,
				request.ParamPreview,
			},
			Responses: []request.Response{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "HEAD", Path: "/v1/streams/{stream}", Handle: request.WithStream(s.headStream), Authorize: mayKnowVersion, Traits: request.TakesParams,
			ID: "headStream", Summary: "Get the version of a stream",
			Params: request.Reads(),
			Responses: []request.Response{
				{Status: 200, Text: "The stream exists. `ETag` is its version.", Headers: "ETag"},
				{Status: 304, Text: "The stream's version matches `If-None-Match`.", Headers: "- ETag"},
			},
		},
		{
			Method: "POST", Path: "/v1/query", Handle: s.query, Authorize: mayQuerySomething, Traits: request.TakesParams,
			ID: "query", Summary: "Query events by types and tags",
			Params: []request.Param{
				request.ParamAfter,
				request.ParamBefore,
				request.ParamLimit,
				request.ParamOrder,
				request.ParamAtPosition,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAccept,
				request.ParamPreview,
				request.ParamFollow,
				request.ParamLastEventId,
				request.ParamBasis,
				request.ParamPages,
			},
			Body:      "QueryJson",
			BodyText:  "The query. `after` and `limit` in the URL override those in the body.",
			Responses: []request.Response{{Status: 200, Form: "EventPage application/x-ndjson=FollowLine application/vnd.cairn.frames=string application/cloudevents-batch+json=CloudEvents text/event-stream=QueryEventStream", Text: "Events.", Headers: "Cairn-Rewritten Cairn-System-Versions Link"}},
		},
		{
			Method: "POST", Path: "/v1/reads", Handle: s.readLines, // permissions are checked separately for each line
			ID: "readLines", Summary: "Read many streams or rows on one connection",
			Description: "Multiplexes reads for applications that load many streams or rows, since a line costs much less than a request. Each line is served " +
				"like a GET of its `target`, with the same permissions and consistency. The node may end the response at any time; the client " +
				"must then resend the outstanding reads.",
			Body:      "application/x-ndjson=ReadLine",
			BodyText:  "One line per read, with no limit on their number. Read the response while sending. Over HTTP/1.1 the connection closes after the request.",
			Responses: []request.Response{{Status: 200, Form: "application/x-ndjson=ReadAnswer application/vnd.cairn.frames=string", Text: "One line per read, in any order."}},
		},
		{
			Method: "GET", Path: "/v1/counts", Handle: s.readCounts, Authorize: mayReadChosen, Traits: request.TakesParams,
			ID: "readCounts", Summary: "Count events over time",
			Params: request.Reads(
				request.Param{Name: "parts", Form: "uint min=1 max=1000 default=60", Text: "Number of intervals between `from_time` and `to_time`, which default to the times of the first and latest event."},
				request.Param{Name: "type", Form: "[]string", Text: "Match events of this type. If repeated, any of the types matches."},
				request.Param{Name: "tag", Form: "[]string", Text: "Match events with this tag. If repeated, all tags are required."},
				request.Param{Name: "category", Form: "string min=1", Text: "Match streams in this category, which is the part of the name before the first `-`."},
				request.Param{Name: "stream_prefix", Form: "string", Text: "Match streams whose names have this prefix."},
				request.Param{Name: "from_time", Form: "time.Time", Text: "Match events at or after this time (RFC 3339)."},
				request.Param{Name: "to_time", Form: "time.Time", Text: "Match events before this time."},
				request.Param{Name: "correlation_id", Form: "string min=1", Text: "Match events with this correlation ID."},
				request.Param{Name: "causation_id", Form: "string min=1", Text: "Match events with this causation ID."},
				request.Param{Name: "compensates", Form: "string min=1", Text: "Match events that compensate the event with this ID. IDs are unique only within a stream."},
				request.Param{Name: "system", Form: "string enum=true|false default=true", Text: "If `false`, exclude system events (`$` streams)."},
				request.ParamAtPosition,
			),
			Responses: []request.Response{{Status: 200, Form: "Counts", Text: "The number of matching events in each interval."}},
		},
		{
			Method: "GET", Path: "/v1/names", Handle: s.listNames, Authorize: mayListNames, Traits: request.TakesParams,
			ID: "listNames", Summary: "List types, tags or categories",
			Params: request.Reads(
				request.Param{Name: "kind", Form: "string enum=type|tag|category required", Text: "The kind of name to list. Types and tags require permission to read all streams."},
				request.Param{Name: "prefix", Form: "string", Text: "Return only names with this prefix."},
				request.Param{Name: "after", Form: "string", Text: "Return only names that sort after this one."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of names per page."},
				request.Param{Name: "order", Form: "string enum=name|events default=name", Text: "With `events`, return a single page of the most frequent names, in descending order of event count. If there are more than " +
					"1,000 names, a rare one may be missed."},
				request.ParamAtPosition,
			),
			Responses: []request.Response{{Status: 200, Form: "Names", Text: "The names that occur in events."}},
		},
		{
			Method: "GET", Path: "/v1/streams", Handle: s.listStreams, Authorize: mayReadNames, Traits: request.TakesParams,
			ID: "listStreams", Summary: "List streams",
			Params: request.Reads(
				request.Param{Name: "prefix", Form: "string", Text: "Return only names with this prefix."},
				request.Param{Name: "after", Form: "string", Text: "Return only names that sort after this one."},
				request.ParamLimit,
				request.ParamAtPosition,
			),
			Responses: []request.Response{{Status: 200, Form: "StreamPage", Text: "Streams. With the request header `Cairn-Short-Pages: true`, a page ends after " +
				"about 5,000 deleted streams, so it can be short or empty and still have next."}},
		},
	}
}
