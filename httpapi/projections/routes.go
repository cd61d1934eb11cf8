package projections

import "cairn/httpapi/request"

var paramKeyPrefix = request.Param{Name: "prefix", Form: "string", Text: "Return only keys with this prefix. Required if the token may read only the rows with a key prefix."}

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/events/{position}/changes", Handle: s.readEffects, Authorize: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readEventChanges", Summary: "List the read model rows that an event changed",
			Params: request.Reads(
				request.Param{Name: "projection", Form: "string", Text: "Return only rows of this projection."},
				request.Param{Name: "after", Form: "uint min=1", Text: "The `next` value of the previous page."},
			),
			Responses: []request.Response{{Status: 200, Form: "Effects", Text: "The rows of the projections that the caller may read, before and after the event."}},
		},
		{
			Method: "GET", Path: "/v1/streams/{stream}/state", Handle: request.WithStream(s.streamState), Authorize: request.MayReadHere, Traits: request.TakesParams,
			ID: "streamState", Summary: "Get a stream's state by merging its events' data",
			Params: []request.Param{
				request.ParamAtVersion,
				request.ParamAtPosition,
				request.ParamAtTime,
				request.ParamSchemas,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamOrigins,
			},
			Responses: []request.Response{{Status: 200, Form: "StreamState", Text: "The state."}},
		},
		{
			Method: "GET", Path: "/v1/projections/{name}/rows/{key}", Handle: request.Rechecked(mayReadRow, s.readRow), Authorize: request.MayUse(mayReadRow), Traits: request.TakesParams,
			ID: "readRow", Summary: "Get the current or a past state of a read model row",
			Params: []request.Param{
				request.ParamAtVersion,
				request.ParamAtPosition,
				request.ParamAtTime,
				request.ParamConsistency,
				request.ParamMinPosition,
				request.ParamTimeout,
				request.ParamOrigins,
				paramDeciderPins,
			},
			Responses: []request.Response{{Status: 200, Form: "RowState", Text: "The row."}},
		},
		{
			Method: "GET", Path: "/v1/projections/{name}/rows/{key}/history", Handle: request.Rechecked(mayReadRow, s.rowHistory), Authorize: request.MayUse(mayReadRow), Traits: request.TakesParams,
			ID: "rowHistory", Summary: "Get the history of a read model row",
			Params: request.Reads(
				request.ParamAfter,
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of entries per page. A page also ends at about 4 MiB, or when the node's time budget is spent."},
				request.Param{Name: "preview", Form: "uint min=1 max=65536", Text: "Include each entry's event, with its data truncated to this many bytes, if the caller may read its stream."},
			),
			Responses: []request.Response{{Status: 200, Form: "RowHistory", Text: "The row's events, oldest first, each with the resulting state."}},
		},
		{
			Method: "GET", Path: "/v1/projections/{name}/rows", Handle: request.Rechecked(mayListRows, s.readRows), Authorize: request.MayUse(mayListRows), Traits: request.TakesParams,
			ID: "readRows", Summary: "List the rows of a projection (read model)",
			Params: request.Reads(
				paramKeyPrefix,
				request.Param{Name: "after", Form: "string", Text: "The `next` value of the previous page. Without `index`, it can also be any key."},
				request.Param{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of rows per page. A page also ends at about 4 MiB, or when the node's time budget is spent."},
				request.Param{Name: "where", Form: "string max=4096", Text: "A CEL filter over `key` and `state`, such as `state.total > 100`. The node searches for up to a second per page, after which a page may " +
					"be short or empty and still have `next`. To ignore case, write `nocase(state.title).contains(nocase(params.text))`."},
				request.Param{Name: "count", Form: "Flag", Text: "If `true`, also count the selected rows of all pages, up to 10,000 rows and for up to a second."},
				request.Param{Name: "params", Form: "string max=4096", Text: "A JSON object that `where` can read as `params`. Use it for user input."},
				request.Param{Name: "index", Form: "string", Text: "Sort the current rows by this index of the projection. Cannot be combined with `at_position` or `at_time`."},
				request.Param{Name: "match", Form: "string max=4096", Text: "A JSON object with a string, number, boolean or null for each of the leading fields of `index`."},
				request.Param{Name: "range", Form: "string max=4096", Text: "A JSON object that maps the first field of `index` that is not in `match` to " +
					"an object with `gt`, `gte`, `lt`, `lte` or `prefix`."},
				request.Param{Name: "order", Form: "string enum=asc|desc default=asc", Text: "The direction in which `index` is read."},
				request.ParamAtPosition,
				request.ParamAtTime,
			),
			Responses: []request.Response{{Status: 200, Form: "RowPage", Text: "The rows, in the order of `index`, or else in byte order of their keys."}},
		},
		{
			Method: "GET", Path: "/v1/projections/{name}/changes", Handle: request.Rechecked(mayListRows, s.readRowChanges), Authorize: request.MayUse(mayListRows), Traits: request.TakesParams,
			ID: "readRowChanges", Summary: "Poll for changes to a projection's rows",
			Description: "Returns the current state of each row that changed since an earlier response. Store `checkpoint` together with the rows and " +
				"send it as `after` in the next request. If `more` is set, request the rest with `at_position` set to `as_of`. If `compare` is " +
				"set, your copy cannot be updated incrementally: read all rows with `at_position` set to `checkpoint`, delete any others, and " +
				"continue from that checkpoint. A new client starts the same way, by omitting `after`.",
			Params: []request.Param{
				{Name: "after", Form: "Place", Text: "The `checkpoint` of the last response."},
				paramKeyPrefix,
				{Name: "wait", Form: "string", Text: "How long to wait if nothing has changed, such as `20s`, up to `1m`. By default the response is immediate."},
				{Name: "limit", Form: "uint min=1 max=10000 default=1000", Text: "Approximate maximum number of rows per response. A response also ends at about 4 MiB."},
				request.ParamAtPosition,
				request.ParamMinPosition,
				request.ParamTimeout,
			},
			Responses: []request.Response{{Status: 200, Form: "RowChanges", Text: "The changed rows, or an instruction to resynchronize."}},
		},
		{
			Method: "POST", Path: pathTry, Handle: s.tryProjection, Authorize: mayTry, Traits: request.TakesParams | request.AlsoName,
			ID: "tryProjection", Summary: "Dry-run a projection definition",
			Params: []request.Param{
				{Name: "after", Form: "Place", Text: "Start after this position. The rows then exclude earlier events."},
				{Name: "prefix", Form: "string", Text: "Return only rows whose keys have this prefix."},
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of rows to return."},
				{Name: "timeout", Form: "string default=500ms", Text: "How long to process events, up to 10s."},
				{Name: "events", Form: "uint min=1", Text: "Stop after this many events, even if there is time left. Requires cluster version 13."},
				paramDefinerPins,
			},
			Body:      "Definition application/yaml=DefinitionYaml",
			Responses: []request.Response{{Status: 200, Form: "Attempt", Text: "The rows and errors for the events processed in that time. Nothing is stored."}},
		},
		{
			Method: "PUT", Path: pathProjection, Handle: request.WithName(s.defineProjection), Authorize: request.MayDefineHere, Traits: request.Writes | request.TakesParams,
			Repeat: s.repeatDefinition,
			ID:     "defineProjection", Summary: "Define a projection, or replace its definition",
			Params: []request.Param{
				{Name: "force", Form: "Flag", Text: "If `true`, accept a definition that would otherwise get 422 because it fails for every tested event, or because it has " +
					"guards and an event's row key cannot be computed. In the latter case it does not go live. Also accept a redefinition with guards " +
					"that stops rows, which nodes otherwise abandon. For a projection that was released under an edition, also accept any stopped rows, and " +
					"changes of values that a guard or a waiting workflow reads."},
				{Name: "drop_deleted", Form: "Flag", Text: "If `true`, accept that the rows permanently lose the effects of deleted events. Otherwise such a change gets 409 `drops-deleted`."},
				paramDefinerPins,
			},
			Body:     "Definition application/yaml=DefinitionYaml",
			BodyText: "The definition. A replacement is built in the background as a new generation, and the live one keeps serving until the switch.",
			Responses: []request.Response{
				{Status: 202, Form: "Defined", Text: "The definition is stored. The projection is live if the build took at most a second, and is otherwise still building.", Headers: "Location"},
				{Status: 200, Form: "Defined", Text: "The projection already has this definition.", Headers: "Location"},
			},
		},
		{
			Method: "GET", Path: pathProjection, Handle: request.Rechecked(maySee, s.projection), Authorize: request.MayUse(maySee), Traits: request.TakesParams | request.ForNodes,
			ID: "readProjection", Summary: "Get the status of a projection",
			Params: request.Reads(
				request.Param{Name: "accept", Form: "string enum=application/json|application/yaml", Text: "With `application/yaml`, return only the latest definition, as a file for `cairn projection apply`. Overrides the Accept " +
					"header."},
				request.Param{Name: "failures", Form: "string enum=true|false|all default=true", Text: "With `false`, omit `rows` and `failures`, which are slow to compute. With `all`, list up to 1,000 `failures` instead of 10."},
				request.Param{Name: "voters", Form: "Flag", Text: "If `true`, query all voters, and add `slowest_voter` and `unreachable_voters` to a generation that is being built. " +
					"This takes up to two seconds if a voter hangs."},
				request.Param{Name: headerAwaited, Form: "Generation", Text: "The generation that the client waits for. The response then has `awaited` for each build."},
			),
			Responses: []request.Response{{Status: 200, Form: "Projection application/yaml=string", Text: "The projection's status on the responding node."}},
		},
		{
			Method: "DELETE", Path: pathProjection, Handle: request.WithName(s.deleteProjection), Authorize: request.MayDefineHere, Traits: request.Writes,
			Repeat: request.RepeatNothing,
			ID:     "deleteProjection", Summary: "Delete a projection, with its rows and guards",
			Responses: []request.Response{{Status: 204, Text: "The projection is deleted."}},
		},
		{
			Method: "GET", Path: "/v1/projections", Handle: s.listProjections, Authorize: mayListProjections, Traits: request.TakesParams,
			ID: "listProjections", Summary: "List projections",
			Params:    request.Reads(),
			Responses: []request.Response{{Status: 200, Form: "Projections", Text: "The projections that the caller may read, ordered by name."}},
		},
		{
			Method: "PUT", Path: "/v1/types/{type}/schemas/{number}", Handle: s.registerSchema, Authorize: mayRegister, Traits: request.Writes | request.TakesParams,
			Repeat: s.repeatSchema,
			ID:     "registerSchema", Summary: "Register the next schema version of an event type",
			Params: []request.Param{
				{Name: "stop_rows", Form: "Flag", Text: "If `true`, register the schema even if rows of projections with guards, or of other teams' projections without guards, fail on the upcast events, " +
					"if guards would decide differently, if a projection that was released under an edition would need consent, " +
					"or if events would miss the upcast. Otherwise that is rejected with 422."},
				{Name: "drop_deleted", Form: "string", Text: "Projections, separated by commas, that may lose the effects of deleted events that the schema cannot convert. " +
					"Otherwise such a schema gets 409 `drops-deleted`."},
				{Name: "dry_run", Form: "Flag", Text: "If `true`, report the effect on events, projections and clients without registering anything."},
			},
			Body:     "Registration",
			BodyText: "The schema. A registered version is immutable.",
			Responses: []request.Response{
				{Status: 202, Form: "Registered", Text: "The schema is not active yet, because nodes are checking the log or rebuilding projections. They may still abandon it. " +
					"Poll the status of its `release`, or else `GET /v1/types`.", Headers: "Location"},
				{Status: 201, Form: "Registered", Text: "The schema is active: appends are validated against it, and reads upcast events to it.", Headers: "Location"},
				{Status: 200, Form: "Registered|SchemaTrial", Text: "An identical schema was already registered or, with `dry_run`, the effect of registering it.", Headers: "Location"},
			},
		},
		{
			Method: "GET", Path: "/v1/types/{type}/schemas/{number}", Handle: s.readSchema, Authorize: mayReadSchemas, Traits: request.TakesParams,
			ID: "readSchema", Summary: "Get a schema version of an event type",
			Params:    request.Reads(),
			Responses: []request.Response{{Status: 200, Form: "Registration", Text: "The schema, in the format used to register it."}},
		},
		{
			Method: "GET", Path: "/v1/types", Handle: s.listTypes, Authorize: mayReadSchemas, Traits: request.TakesParams,
			ID: "listTypes", Summary: "List the types that have schemas",
			Params:    request.Reads(),
			Responses: []request.Response{{Status: 200, Form: "Types", Text: "The event types, ordered by name."}},
		},
	}
}
