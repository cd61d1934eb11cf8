package appends

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "POST", Path: request.PathStreamEvents, Handle: s.appendToStream, Authorize: mayAppendHere, Traits: request.Writes | request.TakesParams,
			ID: "appendToStream", Summary: "Append to one stream",
			Params: []request.Param{
				{Name: "If-Match", Form: "string", Text: "The expected version (optimistic concurrency). `\"7\"` requires version 7, and `*` requires that the stream exists. A " +
					"mismatch returns 412."},
				{Name: "If-None-Match", Form: "string enum=*", Text: "`*` requires that the stream does not exist. Otherwise the response is 412."},
				request.ParamIdempotencyKey,
				request.ParamSpecversion,
				request.ParamCeId,
				request.ParamCeSource,
				request.ParamCeType,
				request.ParamReceipt,
				request.ParamSchemas,
				paramPins,
			},
			Body: "NewEvents application/x-ndjson=NewEvent application/cloudevents+json=CloudEvent " +
				"application/cloudevents-batch+json=CloudEvents application/octet-stream=AppendToStreamOctetStream",
			BodyText: "One event, an array of events, one event per line, or CloudEvents. The append is always atomic. The data, metadata and " +
				"string fields of all events may total 2 MiB; the stream name and IDs derived from an `Idempotency-Key` count once per event. " +
				"With `ce-specversion`, the body is the data of a CloudEvent.",
			Responses: []request.Response{
				{Status: 201, Form: "Appended", Text: "The events are appended and durable on a quorum.", Headers: "ETag Location"},
				{Status: 200, Form: "Appended", Text: "A duplicate of an earlier append. The body repeats the original result.", Headers: "ETag Location"},
				{Status: 204, Text: "The CloudEvents batch was empty, so nothing was appended.", Headers: "Cairn-Position Cairn-Log Cairn-Node Cairn-Leader"},
			},
		},
		{
			Method: "POST", Path: "/v1/append", Handle: s.appendToStreams, Authorize: request.MayAppendSomewhere, Traits: request.Writes | request.TakesParams | request.MayEndWork,
			ID: "append", Summary: "Append atomically to several streams",
			Params: []request.Param{
				{Name: "on_error", Form: "string enum=stop|continue default=stop", Text: "NDJSON only: whether to attempt the lines after a failed one. With `continue`, order is preserved within each stream, and " +
					"across streams only with `ordered`. Lines that queue behind an in-flight line are proposed as a batch, so an unknown outcome " +
					"applies to all of them. After a line fails with 503 or 504, later lines for its streams are `not-attempted`, as are any line " +
					"with a query condition and all lines after that one. Resend them in a new request."},
				{Name: "ordered", Form: "Flag", Text: "NDJSON with `on_error=continue` only: if `true`, all lines are applied in order, regardless of stream. After a line fails " +
					"with 503 or 504, the remaining lines are `not-attempted`. With `on_error=stop`, lines are always ordered."},
				{Name: "duplex", Form: "Flag", Text: "NDJSON only: if `true`, responses are streamed over HTTP/1.1 while the client is still sending, as they always are over " +
					"HTTP/2. The client must read concurrently, and the connection closes after the request. Send `Expect: 100-continue` so that " +
					"an older node rejects the parameter immediately. If the response does not start within a second, a proxy is buffering the " +
					"request."},
				request.ParamIdempotencyKey,
				request.ParamReceipt,
				request.ParamSchemas,
				paramPins,
				paramAnswerKey,
			},
			Body: "AppendRequest application/x-ndjson=AppendLine",
			BodyText: "One append, or NDJSON with one append per line. Over HTTP/1.1, at most 10,000 lines are allowed and the responses follow the " +
				"end of the body. Over HTTP/2 or with `duplex=true`, there is no limit and responses are streamed. Responses to lines with a " +
				"`request` ID may arrive in any order.",
			Responses: []request.Response{
				{Status: 201, Form: "Appended", Text: "The events are appended and durable on a quorum.", Headers: "ETag Location"},
				{Status: 202, Form: "TimerSet", Text: "The append is scheduled, because `at` or `in` was set. `Location` is the timer's URL.", Headers: "Location"},
				{Status: 200, Form: "Appended application/x-ndjson=LineAnswer", Text: "A duplicate of an earlier append or, for NDJSON, one response per line. Responses are in request order, except for lines with a `request` ID.", Headers: "ETag Location"},
			},
		},
	}
}
