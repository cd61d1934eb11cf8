package reads

import (
	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

func mayReadNames(x *request.Exchange) error {
	return mayReadUnder(x, x.Request.URL.Query().Get("prefix"))
}

func mayReadUnder(x *request.Exchange, prefix string) error {
	return x.Access.Needs("read "+prefix+"*", x.Caller.MayReadPrefix(prefix))
}

// mayReadChosen checks permissions for a read across streams. The filter must select only streams that the caller may
// read. A wider request is rejected, never silently filtered.
func mayReadChosen(x *request.Exchange) error {
	q := x.Request.URL.Query()
	if category := q.Get("category"); category != "" {
		if x.Caller.MayReadCategory(category) {
			return nil
		}
		if q.Get("stream_prefix") == "" {
			return x.Access.Missing("read " + category + "-*")
		}
	}
	prefix := q.Get("stream_prefix")
	if prefix == "" && !x.Caller.MayReadAll() {
		p := x.Access.Missing("read *")
		p.Detail += ". Without it, choose a category or stream_prefix that the token may read"
		return p
	}
	return mayReadUnder(x, prefix)
}

// mayKnowVersion allows callers who may read or append to the stream, because a failed append condition would reveal
// the version anyway.
func mayKnowVersion(x *request.Exchange) error {
	return x.Access.InStream("read", (*access.Caller).MayRead, (*access.Caller).MayAppend)
}

// chosen restricts f to non-system streams, unless the caller is an admin and system is true.
func chosen(x *request.Exchange, f event.Filter, system bool) event.Filter {
	withSystem := system && x.Caller.Rights.Admin
	allStreams := len(f.Query.Items) == 0 && f.Category == "" && f.StreamPrefix == ""
	if allStreams && !withSystem {
		f.Query.Items = []event.QueryItem{{}}
	}
	return f
}
