package reads

import "cairn/httpapi/form"

// The forms that the routes here name. Except for ReadLine, they only describe: see package form.

// `id: <position>@<log id>` and `data: <event>`; `event: caught_up` when history is done; `event: heartbeat` every 10 s, with the
// position up to which all was looked at. A refusal, and the reason why nothing more comes, is `event: problem` with the problem
// document, and `retry: <ms>`: an EventSource gives up at any other status. Go's own HTTP clients get the status, unless they send
// Cache-Control as an EventSource does.
//
//api:inline
type ReadStreamEventStream string

// `id: <position>@<log id>` and `data: <event>`; `event: caught_up` when history is done; `event: heartbeat` every 10 s, with the
// position up to which all was looked at. A refusal, and the reason why nothing more comes, is `event: problem` with the problem
// document, and `retry: <ms>`: an EventSource gives up at any other status. Go's own HTTP clients get the status, unless they send
// Cache-Control as an EventSource does.
//
//api:inline
type ReadEventsEventStream string

//api:inline
type QueryJson struct {
	Query form.Query `json:"query"`
	After uint64     `json:"after,omitzero"` // Only events behind this position. `"123@<log id>"` says which log it was read in.
	Limit uint       `json:"limit,omitzero" api:"min=1 max=10000"`
	Order string     `json:"order,omitzero" api:"enum=asc|desc"` // As the parameter `order`.
}

// As of GET /v1/events.
//
//api:inline
type QueryEventStream string

// Events. `head` is on the last page only: all matches up to it were returned, so that it can be `after` of a query condition.
// There is none when `to_time`, or a `before` of your own, leaves out newer ones.
type EventPage struct {
	Events []form.Event `json:"events"`
	Head   uint64       `json:"head,omitzero"` // The position the reading is as of.
	// Where the next page is, as of the same position. For POST /v1/query the same body is posted to it.
	Next string `json:"next,omitzero"`
}

// Events of one stream.
type StreamEventPage struct {
	Events  []form.Event `json:"events"`
	Version form.Version `json:"version"`
	Next    string       `json:"next,omitzero"` // Where the next page is, as of the same position.
}

// Asks for a page of a stream.
type ReadLine struct {
	Request *uint64 `json:"request"`      // The answer repeats it.
	Target  string  `json:"target"`       // Such as `/v1/streams/cart-7/events?from=3`. Without `follow` and `accept`.
	Log     string  `json:"log,omitzero"` // Instead of the header `Cairn-Log`.
}

// The response to a read. A line that is not a read gets a bare problem instead, which is the last line.
//
//api:oneOf
type ReadAnswer struct {
	Kind1 struct {
		Request uint64 `json:"request"`
		// That of a GET. 303: send the GET itself, because the page may have more than 256 events or 64 KiB, or 256 reads are unanswered.
		Status   int            `json:"status"`
		Position uint64         `json:"position,omitzero"` // As the header `Cairn-Position`.
		Log      string         `json:"log,omitzero"`      // As the header `Cairn-Log`.
		Body     map[string]any `json:"body,omitzero"`     // The page, or the problem. It is the last field.
	}
	Kind2 form.Problem
}

// Streams, in the order of their names.
type StreamPage struct {
	Streams []struct {
		Stream  form.StreamName `json:"stream"`
		Version form.Version    `json:"version"`
	} `json:"streams"`
	Next string `json:"next,omitzero"` // Where the next page is, as of the same position.
}

// A line of a follower: an event, or a sign. `caught_up`: all that was committed up to the position was sent. `heartbeat`:
// everything up to it was looked at. With `problem` it is the last line, and says why nothing more comes: the node may have lost
// the others.
//
//api:oneOf
type FollowLine struct {
	Kind1 form.Event
	Kind2 struct {
		CaughtUp struct {
			Position uint64 `json:"position"`
		} `json:"caught_up"`
	}
	Kind3 struct {
		Heartbeat struct {
			Position uint64 `json:"position"`
		} `json:"heartbeat"`
		Problem form.Problem `json:"problem,omitzero"`
	}
}

// In the order of their bytes, or as `order` says. Of categories only those that the caller may read. A page may have fewer than
// `limit`, or none, and `next`.
type Names struct {
	Names []struct {
		Name     string        `json:"name"`
		Events   uint64        `json:"events" api:"min=1"` // That have it.
		Position form.Position `json:"position"`           // Of the newest of them.
	} `json:"names"`
	Next string `json:"next,omitzero"` // Where the next page is, as of the same position.
}

// There are no parts if the log has no events in that time.
type Counts struct {
	Parts []struct {
		Time   form.Time `json:"time"`   // When the part begins.
		After  uint64    `json:"after"`  // Its events come after this position.
		Events uint64    `json:"events"` // That match.
	} `json:"parts"`
	Until  form.Time `json:"until,omitzero"` // When the last part ends. Left out if there are no parts.
	Events uint64    `json:"events"`         // In all parts.
}
