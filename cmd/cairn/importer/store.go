package importer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cairn/event"
)

// store describes the records of another event store, for --from.
type store struct {
	maps    []string // default values of --map
	version string   // field with the event's sequence number in its stream
	kept    []string // optional fields that are copied to the metadata
	flags   []string // optional Boolean fields that are copied if they are true
	order   string   // advice for records that are out of order

	firstVersion           int
	correlation, causation string   // optional fields with these IDs
	tenant                 string   // optional field within which stream names are unique
	noTenant               []string // its values in a store without tenants
	quotesData             bool     // JSON records may have the data in a string

	// check returns a skipped error for a record that is not an application event. All functions are optional.
	check func(r record) error
	// finish adds what only this store has.
	finish func(p *parsed, owner tenant) error
	// survey sees all records before hides returns why the store no longer shows an event, or "".
	survey func(s *survey, p *parsed)
	hides  func(s *survey, p *parsed) skipped
}

// skipped is the error of a record that the import omits without failing. Its text is a format for lineNotes.
type skipped string

func (s skipped) Error() string { return string(s) }

const errInternal skipped = "skipped %s with system events, links or tombstones: %s"

var stores = map[string]*store{
	"message-db": {
		maps:    []string{"stream={stream_name}", "type={type}", "id={id}", "time={time}", "data={data}", "meta={metadata}"},
		version: "position", tenant: "tenant_id", noTenant: marten.noTenant,
		order: "use: order by max(global_position) over (partition by stream_name order by position), position",
	},
	"emmett": {
		maps:    []string{"stream={stream_id}", "type={message_type}", "id={message_id}", "time={created}", "data={message_data}", "meta={message_metadata}"},
		version: "stream_position", firstVersion: 1, tenant: "partition", noTenant: []string{"emt:default", "global"},
		kept: []string{"message_kind", "message_schema_version"}, flags: []string{"is_archived"},
		order: "use: order by global_position. If the ID of an archived stream is in use again, give the archived rows another stream_id in the query",
		check: checkEmmett, quotesData: true, // SQLite stores JSON as text
	},
	"marten":    marten,
	"kurrentdb": kurrent,
}

// checkEmmett rejects the layout from before Emmett renamed events to messages, whose payload the mapping would miss.
func checkEmmett(r record) error {
	if textOf(r, "event_data") != "" && textOf(r, "message_data") == "" {
		return errors.New("it has the columns of an older Emmett, so select from: (select *, event_id as message_id, event_type as message_type, " +
			"event_data as message_data, event_metadata as message_metadata, event_schema_version as message_schema_version from emt_events) e")
	}
	return nil
}

// isSet reports whether a Boolean field is true. COPY writes t, and JSON true.
func isSet(r record, name string) bool {
	set, _ := strconv.ParseBool(textOf(r, name))
	return set
}

func (p *parsed) setBinary(data []byte) {
	p.event.Data = data
	p.event.ContentType = "application/octet-stream"
	p.note("%s with data other than JSON, imported as application/octet-stream: %s")
}

// textOf returns the text of a field, or "" if the record lacks it.
func textOf(r record, name string) string {
	text, _, _ := r.field(name) // the record has been validated
	return text
}

// withDefaults adds the store's mappings for the targets that the user has not mapped.
func (s *store) withDefaults(maps []string) []string {
	all := slices.Clone(maps)
	for _, flag := range s.maps {
		target, _, _ := strings.Cut(flag, "=")
		if !slices.ContainsFunc(maps, func(own string) bool { return strings.HasPrefix(own, target) }) {
			all = append(all, flag)
		}
	}
	return all
}

// complete adds what the mapping can't express. The metadata always get the original time, so that a record yields the
// same event in a new log and in a running cluster, and a later import recognizes it.
func (s *store) complete(p *parsed, r record, m *mapping) (err error) {
	e := &p.event
	p.version, err = strconv.Atoi(textOf(r, s.version))
	if err != nil || p.version < 0 {
		return fmt.Errorf("it has no integer in %q, which is needed to verify the order", s.version)
	}
	owner, err := s.tenantOf(r, m.tenantPrefix)
	if err != nil {
		return err
	}
	if m.tenantPrefix || !slices.Contains(m.stream, piece{s.tenant, true}) {
		e.Stream = owner.stream(e.Stream)
	}
	if text := bytes.TrimPrefix(e.Meta, byteOrderMark); len(text) == 0 || isObject(text) {
		e.Meta = text
	} else {
		e.Meta = nil
		addMeta(e, "original_metadata", string(text))
		p.note("%s with metadata other than a JSON object, imported as text in meta.original_metadata: %s")
		if bytes.ContainsRune(text, utf8.RuneError) {
			p.note("warning: %s with binary metadata, of which the dump has lost bytes: %s. To keep it, read it with the store's client, and put it in the dump as Base64")
		}
	}
	if s.correlation != "" {
		e.CorrelationID = cmp.Or(e.CorrelationID, textOf(r, s.correlation))
		e.CausationID = cmp.Or(e.CausationID, textOf(r, s.causation))
	}
	for _, name := range s.kept {
		if text := textOf(r, name); text != "" {
			addMeta(e, name, text)
		}
	}
	for _, name := range s.flags {
		if isSet(r, name) {
			addMeta(e, name, "true")
			p.note("warning: %s with " + name + ": %s. Cairn's reads and projections include these events; to omit them, add 'where not " + name + "' to the query")
		}
	}
	p.sourceTime = event.FormatTime(p.time)
	addMeta(e, originalTime, p.sourceTime)
	if s.finish != nil {
		err = s.finish(p, owner)
	}
	if len(e.Data) == 0 && e.ContentType == "" { // as the log stores it, so that a catch-up finds no difference
		e.Data = []byte("null")
		if err == nil && !e.Erased {
			p.note("%s without data, imported with null: %s. If the data is in another field, add --map 'data={FIELD}'")
		}
	}
	return err
}
