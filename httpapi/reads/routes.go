package reads

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: request.PathStreamEvents, Handle: request.WithStream(s.readStream), May: request.MayReadHere, Traits: request.TakesParams,
			ID: "readStream", Summary: "Read or follow one stream",
			Params: []request.Param{
				{Name: "from", Form: "uint64 min=1", Text: "Version to begin with. By default the first, or with order=desc the last. From 2 on it also says that the program has all " +
					"versions before: if some of them were deleted that it may lack, or the stream was deleted and began anew, the answer is 410 " +
					"`deleted`."},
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
				{Name: "type", Form: "[]string", Text: "Only events of this type; several are ORed."},
				{Name: "tag", Form: "[]string", Text: "Only events with this tag; several are ANDed."},
			},
			Answers: []request.Given{{Status: 200, Form: "StreamEventPage application/x-ndjson=FollowLine application/cloudevents-batch+json=CloudEvents " +
				"text/event-stream=ReadStreamEventStream", Text: "Events. A follower of a stream that does not exist yet waits for its beginning; without follow that is 404.", Headers: "Link ETag"}},
		},
		{
			Method: "GET", Path: "/v1/events", Handle: s.readEvents, May: mayReadChosen, Traits: request.TakesParams,
			ID: "readEvents", Summary: "Read or follow the whole log",
			Params: []request.Param{
				request.ParamAfter,
				request.ParamBefore,
				request.ParamLimit,
				request.ParamOrder,
				{Name: "type", Form: "[]string", Text: "Only events of this type; several are ORed."},
				{Name: "tag", Form: "[]string", Text: "Only events with this tag; several are ANDed."},
				{Name: "category", Form: "string min=1", Text: "Only events of streams of this category: what stands before the first `-` of the name."},
				{Name: "stream_prefix", Form: "string", Text: "Only events of streams whose name begins so."},
				{Name: "from_time", Form: "time.Time", Text: "Only events from this time on (RFC 3339)."},
				{Name: "to_time", Form: "time.Time", Text: "Only events before this time."},
				{Name: "correlation_id", Form: "string min=1", Text: "Only events with this correlation id."},
				{Name: "causation_id", Form: "string min=1", Text: "Only events with this causation id."},
				{Name: "compensates", Form: "string min=1", Text: "Only events that compensate the event with this id; ids are unique within their stream."},
				request.ParamAtPosition,
				request.ParamFollow,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamRaw,
				request.ParamSchemas,
				request.ParamAccept,
				request.ParamLastEventId,
				{Name: "system", Form: "string enum=true|false default=true", Text: "`false`: without the events of `$` streams."},
				request.ParamPreview,
				{Name: "text", Form: "string min=2", Text: "Only events with this text in a value of their data or meta, in large or small letters. The node reads all events for that. So a " +
					"page ends after a second, also without an event: its `next` says how far it is, as `before` or `after`. Not for followers."},
				{Name: "projection", Form: "string", Text: "With `row`: only events of a row of this projection, whose rows are not streams. So the projection is an index " +
					"of values in data. Needs the right to read the projection, too. Not for followers."},
				{Name: "row", Form: "string", Text: "Key of the row."},
			},
			Answers: []request.Given{{Status: 200, Form: "EventPage application/x-ndjson=FollowLine application/cloudevents-batch+json=CloudEvents " +
				"text/event-stream=ReadEventsEventStream", Text: "Events.", Headers: "Link"}},
		},
		{
			Method: "GET", Path: "/v1/events/{position}", Handle: s.readEvent, May: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readEvent", Summary: "Read the event at a position",
			Params:  []request.Param{request.ParamConsistency, request.ParamMinPosition, request.ParamTimeout, request.ParamRaw, request.ParamSchemas, request.ParamAcceptOne, request.ParamPreview},
			Answers: []request.Given{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "GET", Path: "/v1/streams/{stream}/events/{version}", Handle: request.WithStream(s.readVersion), May: request.MayReadHere, Traits: request.TakesParams,
			ID: "readVersion", Summary: "Read one version of a stream",
			Params:  []request.Param{request.ParamConsistency, request.ParamMinPosition, request.ParamTimeout, request.ParamRaw, request.ParamSchemas, request.ParamAcceptOne, request.ParamPreview},
			Answers: []request.Given{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "GET", Path: "/v1/streams/{stream}/ids/{id}", Handle: request.WithStream(s.readID), May: request.MayReadHere, Traits: request.TakesParams,
			ID: "readID", Summary: "Read the event of a stream with an id",
			Params:  []request.Param{request.ParamConsistency, request.ParamMinPosition, request.ParamTimeout, request.ParamRaw, request.ParamSchemas, request.ParamAcceptOne, request.ParamPreview},
			Answers: []request.Given{{Status: 200, Form: "Event application/cloudevents+json=CloudEvent", Text: "The event."}},
		},
		{
			Method: "HEAD", Path: "/v1/streams/{stream}", Handle: request.WithStream(s.headStream), May: mayKnowVersion, Traits: request.TakesParams,
			ID: "headStream", Summary: "Version of a stream",
			Params: request.Reads(),
			Answers: []request.Given{
				{Status: 200, Text: "It exists.", Headers: "ETag"},
				{Status: 304, Text: "It is at a version that `If-None-Match` names.", Headers: "- ETag"},
			},
		},
		{
			Method: "POST", Path: "/v1/query", Handle: s.query, May: mayQuerySomething, Traits: request.TakesParams,
			ID: "query", Summary: "Read what a query of several items matches",
			Params:   []request.Param{request.ParamAfter, request.ParamBefore, request.ParamLimit, request.ParamOrder, request.ParamAtPosition, request.ParamConsistency, request.ParamMinPosition, request.ParamTimeout, request.ParamRaw, request.ParamSchemas, request.ParamAccept, request.ParamPreview, request.ParamFollow, request.ParamLastEventId},
			Body:     "QueryJson",
			BodyText: "A query. `after` and `limit` in the URL win over those in the body.",
			Answers:  []request.Given{{Status: 200, Form: "EventPage application/x-ndjson=FollowLine application/cloudevents-batch+json=CloudEvents text/event-stream=QueryEventStream", Text: "Events.", Headers: "Link"}},
		},
		{
			Method: "POST", Path: "/v1/reads", Handle: s.readLines, // each line needs its own right
			ID: "readLines", Summary: "Read many streams on one connection",
			More: "For programs that load many streams: a line costs much less than a request. Each line is served like a GET of its `target`, " +
				"with the same rights and consistency. The node may end the response at any time. Then ask again for what it has not answered.",
			Body:     "application/x-ndjson=ReadLine",
			BodyText: "A line for each read, without end. Read the response while you send. Over HTTP/1.1 the connection closes with the request.",
			Answers:  []request.Given{{Status: 200, Form: "application/x-ndjson=ReadAnswer", Text: "A line for each read, in any order."}},
		},
		{
			Method: "GET", Path: "/v1/counts", Handle: s.readCounts, May: mayReadChosen, Traits: request.TakesParams,
			ID: "readCounts", Summary: "Count events over time",
			Params: request.Reads(
				request.Param{Name: "parts", Form: "uint min=1 max=1000 default=60", Text: "Into how many parts the time from `from_time` to `to_time` is cut; without these from the first event to the newest."},
				request.Param{Name: "type", Form: "[]string", Text: "Only events of this type; several are ORed."},
				request.Param{Name: "tag", Form: "[]string", Text: "Only events with this tag; several are ANDed."},
				request.Param{Name: "category", Form: "string min=1", Text: "Only events of streams of this category: what stands before the first `-` of the name."},
				request.Param{Name: "stream_prefix", Form: "string", Text: "Only events of streams whose name begins so."},
				request.Param{Name: "from_time", Form: "time.Time", Text: "Only events from this time on (RFC 3339)."},
				request.Param{Name: "to_time", Form: "time.Time", Text: "Only events before this time."},
				request.Param{Name: "correlation_id", Form: "string min=1", Text: "Only events with this correlation id."},
				request.Param{Name: "causation_id", Form: "string min=1", Text: "Only events with this causation id."},
				request.Param{Name: "compensates", Form: "string min=1", Text: "Only events that compensate the event with this id; ids are unique within their stream."},
				request.Param{Name: "system", Form: "string enum=true|false default=true", Text: "`false`: without the events of `$` streams."},
				request.ParamAtPosition,
			),
			Answers: []request.Given{{Status: 200, Form: "Counts", Text: "How many events match in each part of the time."}},
		},
		{
			Method: "GET", Path: "/v1/names", Handle: s.listNames, May: mayListNames, Traits: request.TakesParams,
			ID: "listNames", Summary: "List types, tags or categories",
			Params: request.Reads(
				request.Param{Name: "kind", Form: "string enum=type|tag|category required", Text: "What to list. Types and tags need the right to read the whole log."},
				request.Param{Name: "prefix", Form: "string", Text: "Only names that begin so."},
				request.Param{Name: "after", Form: "string", Text: "Only names behind this one."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Most names on the page."},
				request.Param{Name: "order", Form: "string enum=name|events default=name", Text: "`events`: the names that most events have, the largest first, on one page. Of more than 1,000 names, a rare one may be " +
					"missing."},
				request.ParamAtPosition,
			),
			Answers: []request.Given{{Status: 200, Form: "Names", Text: "Names that events have."}},
		},
		{
			Method: "GET", Path: "/v1/streams", Handle: s.listStreams, May: mayReadNames, Traits: request.TakesParams,
			ID: "listStreams", Summary: "List streams",
			Params: request.Reads(
				request.Param{Name: "prefix", Form: "string", Text: "Only names that begin so."},
				request.Param{Name: "after", Form: "string", Text: "Only names behind this one."},
				request.ParamLimit,
				request.ParamAtPosition,
			),
			Answers: []request.Given{{Status: 200, Form: "StreamPage", Text: "Streams."}},
		},
	}
}
