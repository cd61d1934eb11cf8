package request

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/eventtype"
)

const (
	recently    = 24 * time.Hour // how long a client is reported as a reader after its last read
	maxReaders  = 10_000         // the table of readers is cleared when it exceeds this size
	maxNoted    = 16             // a filter with more event types than this is recorded as reading all types
	shownReader = 20
)

// Readers records which callers have read which event types from this node, so that a dry run of a schema change can
// list the affected clients. It is safe for concurrent use.
type Readers struct {
	mu   sync.Mutex
	last map[reader]time.Time // time of each reader's latest read; guarded by mu
}

type reader struct {
	by     string // name of the caller
	typ    string // event type; empty means all types
	schema uint32 // schema version that the client requested; 0 if it specified none
}

// Add records that a caller read with query q. Raw reads, such as backups and cairn schema check, are ignored because
// schema changes do not affect them.
func (r *Readers) Add(by *access.Caller, q event.Query, options ReadOptions) {
	if options.Raw {
		return
	}
	pins := options.Schemas
	var types []string
	for _, item := range q.Items {
		types = append(types, item.Types...)
		if len(item.Types) == 0 || len(types) > maxNoted {
			types = nil
			break
		}
	}

	readsAllTypes := len(types) == 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil || len(r.last) > maxReaders {
		r.last = make(map[reader]time.Time)
	}

	now := time.Now()
	if readsAllTypes {
		r.last[reader{by: by.Name}] = now
	}
	for _, typ := range types {
		r.last[reader{by.Name, typ, pins[typ]}] = now
	}
	if readsAllTypes {
		for typ, number := range pins {
			r.last[reader{by.Name, typ, number}] = now // the identical timestamp lets Readers.Of skip this read's all-types entry
		}
	}
}

// Of returns the callers that recently read events of type typ under any of its names, most recent first. It omits those
// that requested a version of another name, because version numbers belong to one name.
func (r *Readers) Of(types eventtype.Resolver, typ string) []api.SchemaReader {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := types.Identity(typ)
	type read struct {
		by string
		at int64
	}

	pinned := make(map[read]bool)
	for key, last := range r.last {
		if key.schema > 0 && types.Identity(key.typ) == id {
			pinned[read{key.by, last.UnixNano()}] = true
		}
	}

	latest := make(map[api.SchemaReader]time.Time)
	for key, last := range r.last {
		isListed := key.typ == typ
		if key.schema == 0 { // the same read may have a more specific entry with a schema version
			isListed = (key.typ == "" || types.Identity(key.typ) == id) && !pinned[read{key.by, last.UnixNano()}]
		}
		entry := api.SchemaReader{By: key.by, Schema: key.schema, AllTypes: key.typ == ""}
		if isListed && time.Since(last) < recently && last.After(latest[entry]) {
			latest[entry] = last
		}
	}

	var list []api.SchemaReader
	for entry, last := range latest {
		entry.Last = last.UTC()
		list = append(list, entry)
	}
	slices.SortFunc(list, func(a, b api.SchemaReader) int { return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.By, b.By)) })
	return list[:min(shownReader, len(list))]
}
