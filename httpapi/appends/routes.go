package appends

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "POST", Path: request.PathStreamEvents, Handle: s.appendToStream, May: mayAppendHere, Traits: request.Writes | request.TakesParams,
			ID: "appendToStream", Summary: "Append to one stream",
			Params: []request.Param{
				{Name: "If-Match", Form: "string", Text: "`\"7\"`: the stream is exactly at version 7. `*`: it exists. Else 412."},
				{Name: "If-None-Match", Form: "string enum=*", Text: "`*`: the stream does not exist. Else 412."},
				request.ParamIdempotencyKey,
				request.ParamSpecversion,
				request.ParamCeId,
				request.ParamCeSource,
				request.ParamCeType,
				request.ParamReceipt,
				request.ParamSchemas,
			},
			Body: "NewEvents application/x-ndjson=NewEvent application/cloudevents+json=CloudEvent " +
				"application/cloudevents-batch+json=CloudEvents application/octet-stream=AppendToStreamOctetStream",
			BodyText: "One event or an array, or a line each, or CloudEvents; one atomic append in any case. Data, meta and texts of all events " +
				"together have up to 2 MiB; the name of the stream and ids made of an `Idempotency-Key` count for each event. With " +
				"`ce-specversion`, the data of a CloudEvent.",
			Answers: []request.Given{
				{Status: 201, Form: "Appended", Text: "Appended: durable on a majority.", Headers: "ETag Location"},
				{Status: 200, Form: "Appended", Text: "Was appended before: the same answer as then.", Headers: "ETag Location"},
				{Status: 204, Text: "A batch without CloudEvents: nothing was appended.", Headers: "Cairn-Position Cairn-Log Cairn-Node Cairn-Leader"},
			},
		},
		{
			Method: "POST", Path: "/v1/append", Handle: s.appendToStreams, May: request.MayAppendSomewhere, Traits: request.Writes | request.TakesParams,
			ID: "append", Summary: "Append to several streams, all or nothing",
			Params: []request.Param{
				{Name: "on_error", Form: "string enum=stop|continue default=stop", Text: "Of lines: whether those behind one that failed are attempted. With `continue` the lines of one stream keep their order, " +
					"others only if they are `ordered`. Lines that gather while one is decided are proposed together: what is unknown of one is " +
					"unknown of all of them. After a line that was not decided (503 or 504) those of its streams are `not-attempted`, and so is " +
					"every line with a query and what follows that: send them again in another request."},
				{Name: "ordered", Form: "Flag", Text: "Of lines, with `on_error=continue`: `true` has all of them decided in their order, whatever their streams. After a line that " +
					"was not decided (503 or 504) the rest is `not-attempted`. With `on_error=stop` they always are in order."},
				{Name: "duplex", Form: "Flag", Text: "Of lines: `true` has them answered one by one over HTTP/1.1 too, while the client still sends. The client must read at the " +
					"same time, and the connection closes with the request. Over HTTP/2 it is always so. Send `Expect: 100-continue`: then an " +
					"older node refuses the parameter at once. If no response begins within a second, a proxy waits for the end of the request."},
				request.ParamIdempotencyKey,
				request.ParamReceipt,
				request.ParamSchemas,
			},
			Body: "AppendRequest application/x-ndjson=AppendLine",
			BodyText: "An append, or a line for each of many. Over HTTP/1.1 at most 10,000 lines, answered after they are read; over HTTP/2, or " +
				"with `duplex=true`, without end, answered one by one. Lines with a `request` are answered in any order.",
			Answers: []request.Given{
				{Status: 201, Form: "Appended", Text: "Appended: durable on a majority.", Headers: "ETag Location"},
				{Status: 202, Form: "TimerSet", Text: "The append waits for its time, because of `at` or `in`. `Location` is the timer.", Headers: "Location"},
				{Status: 200, Form: "Appended application/x-ndjson=LineAnswer", Text: "Was appended before; or the answers to lines, one a line, in the same order but for those with a `request`.", Headers: "ETag Location"},
			},
		},
	}
}
