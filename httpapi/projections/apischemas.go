package projections

import (
	"encoding/json/jsontext"

	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// This file declares the OpenAPI schemas of this package's routes; see package apischema.

// The projection definition as a single YAML document.
//
//api:inline
type DefinitionYaml string

// The key of a read model row, as computed by the projection's `key` expression.
//
//api:min=1 max=512
type RowKey string

// Identifies one build of a projection by the position of the event that defined it.
//
//api:min=1
type Generation uint64

// An opaque identifier of the rules and schema versions that computed the rows. If it differs between two pages, restart the
// read. Unlike `generation`, it stays the same after an erasure or a change of indexes. Omitted with `index`.
type RulesID string

// Defines how a projection builds read model rows from events. Up to 64 KiB. Expressions are written in CEL and can use
// `event` and `state`.
type Definition struct {
	Name apischema.ProjectionName `json:"name,omitzero"`
	// Selects the events that satisfy all given filters. `{}` matches every event. System events (`$` streams) never
	// match.
	Match apischema.GroupDefinitionMatch `json:"match,omitzero"`
	// Maps an event type, or `*` for all others, to an expression that splits the event into a list of up to 1,000
	// parts. `key`, `when`, `ends` and `guards` are evaluated for each part in order, and can read it as `part`. For
	// types without an entry, `part` is `event.data`. Requires cluster version 4.
	Parts map[string]string `json:"parts,omitzero"`
	Key   string            `json:"key,omitzero"`  // An expression that returns the row key, or null to skip the event. Defaults to `event.stream`.
	Init  map[string]any    `json:"init,omitzero"` // The initial state of a row, before its first event.
	// Maps an event type, or `*` for all others, to an expression that returns a JSON Merge Patch (RFC 7396) for the
	// state. Defaults to `{"*":"event.data"}`.
	When map[string]string `json:"when,omitzero"`
	// Maps an event type, or `*` for all others, to a condition under which the event removes the row. `state` is the
	// row after `when`. A removed row is no longer listed, and the next event for its key starts a new row. Requires
	// cluster version 4.
	Ends map[string]DefinitionEndsItem `json:"ends,omitzero"`
	// Invariants enforced at append time, by event type or `*` for all types. The append is rejected unless every rule
	// is true for the state before the event.
	Guards map[string][]struct {
		Rule    string `json:"rule"`
		Message string `json:"message,omitzero"`
	} `json:"guards,omitzero"`
	// Up to 8 secondary indexes by name, each with up to 6 fields of the state, such as `total`, `address.city`,
	// `number(price)`, `time(placed)` or `nocase(name)`. Requires cluster version 9.
	Indexes map[string][]string `json:"indexes,omitzero"`
	// The schema version that the rules are written for, by event type. They receive all events of that type in this version.
	// Defaults to the client's pins; other types follow their latest version. Requires cluster version 11.
	Schemas map[string]uint32 `json:"schemas,omitzero"`
	// The edition of the definition's folder, which `cairn apply` fills in: 2027. Nodes then add nothing to `schemas`, and
	// `event.type` has the name of the stated version. Requires cluster version 12.
	Edition uint32 `json:"edition,omitzero"`
	// Further schema versions whose clients may decide on the rows, by event type, although an upcast changes the values
	// that the rules read. Requires cluster version 11.
	Readers map[string][]uint32 `json:"readers,omitzero"`
}

//api:inline oneOf
type DefinitionEndsItem struct {
	Kind1 string
	Kind2 bool
}

// The event that could not be applied to the row. The row is not updated past it.
type Failure struct {
	Position apischema.Position `json:"position"`
	Reason   string             `json:"reason"`
}

type Defined struct {
	api.Defined
	Name  apischema.ProjectionName `json:"name"`
	Trial api.Trial                `json:"trial,omitzero"`
	// Warnings about the definition, as in the projection's status.
	Warnings []string `json:"warnings,omitempty"`
}

type Projections struct {
	Projections []api.Projection `json:"projections"`
	AsOf        AsOf             `json:"as_of"`
}

// The log position that the response reflects.
type AsOf uint64

type Row struct {
	Key      RowKey         `json:"key"`
	State    jsontext.Value `json:"state"`    // The row's state, as a JSON object in canonical form.
	Events   uint64         `json:"events"`   // Number of events applied to the row.
	Position uint64         `json:"position"` // Position of the last event applied to the row.
	Failed   Failure        `json:"failed,omitzero"`
}

type RowState struct {
	Row
	Replayed           uint64       `json:"replayed"` // Number of events replayed to compute this response.
	Final              bool         `json:"final"`    // No future event can change the state at the requested point in time.
	AsOf               AsOf         `json:"as_of"`
	Generation         Generation   `json:"generation"`
	apischema.Validity              // Only for the current row of a projection that is keyed by stream.
	Origins            ValueOrigins `json:"origins,omitzero"`
}

type RowPage struct {
	Rows []Row `json:"rows"`
	// The `after` value for the next page. Without `index`, set `at_position` to `as_of` for a consistent listing.
	// It can be an encrypted cursor instead of a key. Omitted only on the last page, whereas any page can be short or empty.
	Next       string     `json:"next,omitzero"`
	AsOf       AsOf       `json:"as_of"`
	Generation Generation `json:"generation"`
	RulesID    RulesID    `json:"rules_id,omitzero"`
	// With `count=true`, the number of selected rows on all pages, regardless of `after` and `limit`.
	Count *uint64 `json:"count,omitzero"`
	// There may be more rows than `count`, because counting stopped at 10,000 rows or at its time limit.
	CountCapped bool `json:"count_capped,omitzero"`
	// A row with the requested `prefix` has stopped, so rows may be outdated, or missing from the page and from `count`. Without a
	// prefix, an event whose key could not be computed also sets it. The projection's status lists the causes.
	HasStoppedRows bool `json:"has_stopped_rows,omitzero"`
	// Streams that were deleted after the requested point in time, whose rows are therefore missing from the list.
	// Reported on the first page only.
	Deleted struct {
		Streams uint64               `json:"streams" api:"min=1"` // Number of deleted streams, capped at 1,000.
		Stream  apischema.StreamName `json:"stream"`              // The first stream that was deleted.
	} `json:"deleted,omitzero"`
	// Rows omitted from this page because `where` could not be evaluated, for example due to a missing field. `key` and
	// `reason` describe the first one.
	Failed struct {
		Rows   uint64 `json:"rows"` // Number of rows for which evaluation failed.
		Key    RowKey `json:"key"`
		Reason string `json:"reason"`
	} `json:"failed,omitzero"`
}

type RowChanges struct {
	Rows  []Row    `json:"rows,omitzero"`  // The changed rows, each listed once. Omitted if `compare` is set.
	Ended []RowKey `json:"ended,omitzero"` // Keys of removed rows, possibly including rows that the client never received. Omitted if `compare` is set.
	// If set, the client must resynchronize all rows. The value gives the reason: `after` was omitted, the definition
	// changed, payloads were erased, the checkpoint belongs to another log, or so much has changed that a full read is
	// faster.
	Compare string `json:"compare,omitzero" api:"enum=beginning|definition|erasure|history|absence"`
	// More rows have changed. Request them immediately and apply the responses together, because the rows are
	// consistent only after the last one.
	More       bool       `json:"more,omitzero" api:"enum=true"`
	Checkpoint string     `json:"checkpoint" api:"pattern=^[0-9]+@.+$"` // The `after` value for the next request.
	AsOf       AsOf       `json:"as_of"`
	Generation Generation `json:"generation"`
}

type RowHistory struct {
	History    []HistoryEntry `json:"history"`
	Next       uint64         `json:"next,omitzero" api:"min=1"` // The `after` value for the next page. Omitted on the last page.
	AsOf       AsOf           `json:"as_of"`
	Generation Generation     `json:"generation"`
	RulesID    RulesID        `json:"rules_id,omitzero"`
}

//api:inline
type HistoryEntry struct {
	Position apischema.Position   `json:"position"`
	Version  apischema.Version    `json:"version"`
	Type     string               `json:"type"`
	Stream   apischema.StreamName `json:"stream"`
	Time     apischema.Time       `json:"time"`
	// Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if
	// authentication was off or the cluster appended the event itself.
	By     string          `json:"by,omitzero"`
	Before jsontext.Value  `json:"before,omitzero"` // The row before this event. Omitted if it equals the previous entry's `state`.
	State  jsontext.Value  `json:"state,omitzero"`  // The row after this event. Omitted if the event removed the row.
	Ended  bool            `json:"ended,omitzero"`  // The event removed the row.
	Event  apischema.Event `json:"event,omitzero"`
}

type StreamState struct {
	Stream   apischema.StreamName `json:"stream"`
	State    jsontext.Value       `json:"state"`   // The data of the stream's events, merged (RFC 7396).
	Version  uint64               `json:"version"` // The stream's version at the requested point in time.
	Events   uint64               `json:"events"`
	Position uint64               `json:"position"`
	Replayed uint64               `json:"replayed"` // Number of events replayed to compute this response.
	Final    bool                 `json:"final"`    // No future event can change the state at the requested point in time.
	AsOf     AsOf                 `json:"as_of"`
	Origins  ValueOrigins         `json:"origins,omitzero"`
}

// The name of an event type.
//
//api:min=1 max=256
type TypeName string

// The schema version of an event type. Versions are consecutive and start at 1.
//
//api:min=1 max=4294967295
type SchemaNumber uint64

// A schema version of an event type, with the upcast from the previous version.
type Registration struct {
	// The JSON Schema (2020-12) for the event data, up to 32 KiB. External references are not allowed. Patterns use
	// ECMA-262 syntax without lookaround or backreferences.
	Schema map[string]any `json:"schema"`
	// Validate the schema's `format` keywords. Otherwise they are only annotations.
	AssertFormat bool `json:"assert_format,omitzero"`
	// A CEL expression that converts `data` from the previous version to this one. It can also read the stored `event`.
	// Required except for version 1, where it converts events that predate all schemas.
	Upcast string `json:"upcast,omitzero" api:"max=4096"`
	// The new name of the event type. The upcast then converts to the current latest schema of the new type, and later
	// upcasts continue from there.
	Renamed string `json:"renamed,omitzero" api:"min=1 max=256"`
	// Test cases for the upcast, all of which must pass. At least one is required if there is an upcast.
	Examples []struct {
		Old    any    `json:"old"`                                  // The upcast's input, which must be valid under the previous schema.
		New    any    `json:"new"`                                  // The upcast's expected output, which must be valid under this schema.
		Schema uint64 `json:"schema,omitzero" api:"max=4294967295"` // The schema version of `old`, if the example tests an upcast in `from`.
	} `json:"examples,omitzero" api:"max=64"`
	// A CEL expression that converts `data` from this version to the previous one (or to the oldest in `from`), for
	// clients that support only an older version.
	Downcast string `json:"downcast,omitzero" api:"max=4096"`
	// The schema version for clients that specify none, until a later registration changes it. If no registration sets
	// it, such clients use the latest version.
	Unnamed uint64 `json:"unnamed,omitzero" api:"min=1 max=4294967295"`
	// Direct upcasts that skip intermediate versions: CEL expressions keyed by the source version. Version 0 means
	// events that predate all schemas.
	From map[string]Text4096 `json:"from,omitzero"`
}

//api:inline min=1 max=4096
type Text4096 string

type Registered struct {
	Type    TypeName     `json:"type"`
	Number  SchemaNumber `json:"number"`
	Created bool         `json:"created"`          // False if an identical schema was already registered.
	Pending bool         `json:"pending,omitzero"` // The schema is not active yet.
	Release uint64       `json:"release,omitzero"` // The release of a pending schema, whose status reports the outcome.
}

type Types struct {
	Types []struct {
		Type    TypeName       `json:"type"`
		Newest  uint64         `json:"newest"`                       // The latest active schema version, or 0 while the first one is pending.
		Schemas []SchemaNumber `json:"schemas"`                      // All active schema versions.
		Renamed string         `json:"renamed,omitzero"`             // The new name of the type.
		Unnamed uint64         `json:"unnamed,omitzero" api:"min=1"` // The schema version for clients that specify none, if it is not the latest.
		// A schema version that is registered but not yet active, because the projections that use the type are being
		// rebuilt.
		Pending uint64 `json:"pending,omitzero" api:"min=1"`
		// All names of a renamed type, oldest first. Each selects the events of all. Omitted if the type has one name.
		Names []TypeName `json:"names,omitzero"`
		// The name under which clients that specify no version read the type. Omitted if it was never renamed.
		ReadAs string `json:"read_as,omitzero"`
	} `json:"types"`
}

// The change that an event made to a read model row.
type Effect struct {
	Projection apischema.ProjectionName `json:"projection"`
	Key        RowKey                   `json:"key,omitzero"`    // Omitted if the event failed before its row key was known.
	Before     jsontext.Value           `json:"before,omitzero"` // The row's state before the event. Omitted if the row did not exist.
	After      jsontext.Value           `json:"after,omitzero"`  // The row's state after the event. Omitted if the row does not exist afterwards.
	Failed     string                   `json:"failed,omitzero"` // Why the event could not be applied, which stopped updates to the row.
}

type Effects struct {
	Changes  []Effect                   `json:"changes"`                   // The changes, ordered by projection name.
	Building []apischema.ProjectionName `json:"building,omitzero"`         // Projections whose changes are unavailable because they are still being built.
	Next     uint                       `json:"next,omitzero" api:"min=1"` // The `after` value for the next page. Omitted on the last page.
}

// The result of a dry run of a projection definition against existing events.
type Attempt struct {
	api.Attempt
	Rows []Row `json:"rows"`
}

type ValueOrigins struct {
	// The events that set the state's values, newest first.
	Events   []ValueOrigin `json:"events"`
	LookedAt uint64        `json:"looked_at"` // Number of events examined.
	// If `true`, values not attributed to an event come from the definition's `init`. If `false`, they may come from
	// deleted or earlier events.
	Complete bool `json:"complete"`
}

//api:inline
type ValueOrigin struct {
	Position apischema.Position   `json:"position"`
	Version  apischema.Version    `json:"version"`
	Type     string               `json:"type"`
	Stream   apischema.StreamName `json:"stream"`
	Time     apischema.Time       `json:"time"`
	By       string               `json:"by,omitzero"` // Name of the token that appended the event.
	Set      []string             `json:"set"`         // JSON pointers (RFC 6901) to the values that this event was the last to set. An array counts as one value.
}
