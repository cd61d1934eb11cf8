package importer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
)

// store describes the records of another event store, for --from.
type store struct {
	maps    []string // default values of --map
	version string   // field with the event's sequence number in its stream
	kept    []string // optional fields that are copied to the metadata
	flags   []string // optional Boolean fields that are copied if they are true

	correlation, causation string // optional fields with these IDs
	quotesData             bool   // JSON records have the data in a string

	// check returns errInternal for a record that is not an application event, and another error if it can't be read.
	check func(r record) error
}

// errInternal marks a record that the import skips.
var errInternal = errors.New("internal record")

var stores = map[string]*store{
	"message-db": {
		maps:    []string{"stream={stream_name}", "type={type}", "id={id}", "time={time}", "data={data}", "meta={metadata}"},
		version: "position",
		check:   func(record) error { return nil },
	},
	"marten": {
		maps:    []string{"stream={stream_id}", "type={type}", "id={id}", "time={timestamp}", "data={data}", "meta={headers}"},
		version: "version", correlation: "correlation_id", causation: "causation_id",
		kept: []string{"mt_dotnet_type", "user_name"}, flags: []string{"is_archived", "is_skipped"},
		check: checkMarten,
	},
	"kurrentdb": {
		maps:    []string{"stream={streamId}", "type={eventType}", "id={eventId}", "time={updated}", "data={data}", "meta={metaData}"},
		version: "eventNumber", correlation: "metaData.$correlationId", causation: "metaData.$causationId",
		quotesData: true, check: checkKurrent,
	},
}

func checkMarten(r record) error {
	switch {
	case textOf(r, "type") == "tombstone": // fills the sequence number of a failed transaction
		return errInternal
	case textOf(r, "bdata") != "":
		return errors.New("its data are binary (bdata); convert them to JSON first")
	}
	return nil
}

func checkKurrent(r record) error {
	stream, listedIn := textOf(r, "streamId"), textOf(r, "positionStreamId")
	isLink := textOf(r, "summary") == "$>" || listedIn != "" && listedIn != stream
	switch {
	case textOf(r, "entries") != "":
		return errors.New("it is a page of a feed, which lists the newest event first; unpack it with jq -c '.entries | reverse[]'")
	case isLink || event.IsSystem(stream) || strings.HasPrefix(textOf(r, "eventType"), "$"):
		return errInternal
	case !jsontext.Value(textOf(r, "data")).IsValid():
		return errors.New("it has no JSON data; read the feed with embed=body, and convert binary events first")
	}
	return nil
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
	if p.version, err = strconv.Atoi(textOf(r, s.version)); err != nil {
		return fmt.Errorf("it has no integer in %q, which is needed to verify the order", s.version)
	}
	tenant := textOf(r, "tenant_id")
	if tenant != "" && tenant != "*DEFAULT*" && !slices.Contains(m.stream, piece{"tenant_id", true}) {
		e.Stream += "@" + tenant // Marten's stream IDs are unique only within a tenant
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
		if isSet, _ := strconv.ParseBool(textOf(r, name)); isSet { // COPY writes t, and JSON true
			addMeta(e, name, "true")
		}
	}
	addMeta(e, originalTime, event.FormatTime(p.time))
	return nil
}
