package importer

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cairn/event"
)

// kurrent reads the entries of KurrentDB's HTTP feed of $all. Unlike a read of one stream, that feed ignores deletions
// and retention rules, and even a scavenge leaves each stream's last event in it.
var kurrent = &store{
	maps:        []string{"stream={streamId}", "type={eventType}", "id={eventId}", "time={updated}", "data={data}", "meta={metaData}"},
	version:     "eventNumber",
	correlation: "metaData.$correlationId",
	causation:   "metaData.$causationId",
	quotesData:  true,
	tenant:      "tenant_id",
	noTenant:    marten.noTenant,
	order:       "dump the feed oldest first, without overlapping pages. If the store itself repeats the number, correct eventNumber or remove the line",
	check:       checkKurrent,
	finish:      finishKurrent,
	survey:      surveyKurrent,
	hides:       kurrentHides,
}

// softDeleted is the value of $tb ("truncate before") that deletes a stream until its next append.
const softDeleted = math.MaxInt

// listedIn returns the stream that contains an entry. The other fields of a resolved link describe its target.
func listedIn(r record) string { return cmp.Or(textOf(r, "positionStreamId"), textOf(r, "streamId")) }

func isLink(r record) bool {
	return textOf(r, "summary") == "$>" || listedIn(r) != textOf(r, "streamId") || slices.Contains([]string{"$>", "$@"}, textOf(r, "eventType"))
}

func checkKurrent(r record) error {
	switch {
	case textOf(r, "entries") != "":
		return errors.New("it is a page of a feed, which lists the newest event first; unpack it with jq -c '.entries | reverse[]'")
	case event.IsSystem(listedIn(r)) || textOf(r, "eventType") == "$streamDeleted":
		return errInternal
	case isLink(r):
		return skipped("warning: skipped %s with links in application streams: %s. Read their targets by category, type or tag instead")
	}
	return nil
}

func finishKurrent(p *parsed, _ tenant) (err error) {
	e := &p.event
	text, value, _ := p.record.field("data") // the record has been validated
	encoded, raw, _ := p.record.field("dataBase64")
	data := []byte(text)
	switch {
	case isSet(p.record, "isRedacted"):
		e.Erased = true
		p.note("%s with redacted events, which are imported as erased, without metadata: %s")
		return nil
	case jsontext.Value(data).IsValid():
		return nil
	case raw != nil:
		if data, err = base64.StdEncoding.DecodeString(encoded); err != nil {
			return fmt.Errorf("dataBase64: %w", err)
		}
	case value == nil || strings.ContainsRune(text, utf8.RuneError):
		return errors.New(`it has no JSON data. Read the feed with embed=body, and add the bytes of other events as "dataBase64" ("" for none); see examples/kurrentdb`)
	}

	e.Data = bytes.TrimPrefix(data, byteOrderMark)
	if len(data) > 0 && !jsontext.Value(e.Data).IsValid() {
		p.setBinary(data)
	}
	return nil
}

// surveyKurrent records each stream's last event number, its tombstone, and its latest metadata.
func surveyKurrent(s *survey, p *parsed) {
	r := p.record
	stream, isMetadata := strings.CutPrefix(listedIn(r), "$$")
	isTombstone := textOf(r, "eventType") == "$streamDeleted" && !isLink(r)
	switch {
	case event.IsSystem(stream):
	case isMetadata:
		surveyMetadata(s, p, stream)
	case isTombstone:
		s.set(keyOf(stream, "tombstone"), 1)
	default:
		number, _ := strconv.Atoi(cmp.Or(textOf(r, "positionEventNumber"), textOf(r, "eventNumber"))) // the next pass rejects an event without one
		s.set(keyOf(stream, "last"), max(number, s.get(keyOf(stream, "last"))))
		if s.get(keyOf(stream, "$tb")) == softDeleted { // the dump may end before the metadata that recreates the stream
			s.set(keyOf(stream, "$tb"), number)
		}
	}
}

// surveyMetadata replaces all rules of a stream. Like KurrentDB, it treats malformed metadata as empty.
func surveyMetadata(s *survey, p *parsed, stream string) {
	var rules struct {
		Before int64          `json:"$tb"`
		Count  int64          `json:"$maxCount"`
		Age    int64          `json:"$maxAge"`
		ACL    jsontext.Value `json:"$acl"`
	}
	text := strings.TrimPrefix(textOf(p.record, "data"), string(byteOrderMark))
	if json.Unmarshal([]byte(text), &rules, jsontext.AllowDuplicateNames(true)) != nil {
		rules.Before = 0
		rules.Count = 0
		rules.Age = 0
		s.notes.add("warning: %s with empty or malformed stream metadata, which removes no events: %s", p.line)
	}

	if rules.Count > 0 || rules.Age > 0 || rules.ACL != nil {
		s.notes.add("warning: %s with $maxAge, $maxCount or $acl, which do not apply after the import: %s. See 'cairn expire' and 'cairn token'", p.line)
	}
	if rules.Before == math.MaxInt32 && s.get(keyOf(stream, "last")) < math.MaxInt32 { // from a server with 32-bit event numbers
		rules.Before = softDeleted
	}
	rules.Age = min(rules.Age, math.MaxInt32) // so that it fits a time.Duration
	for name, n := range map[string]int64{"$tb": rules.Before, "$maxCount": rules.Count, "$maxAge": rules.Age} {
		s.set(keyOf(stream, name), int(min(max(n, 0), math.MaxInt)))
	}
}

// kurrentHides skips the events that a read of their stream would not return.
func kurrentHides(s *survey, p *parsed) skipped {
	stream := textOf(p.record, "streamId")
	get := func(name string) int { return s.get(keyOf(stream, name)) }
	maxCount := get("$maxCount")
	maxAge := time.Duration(get("$maxAge")) * time.Second
	switch {
	case get("tombstone") > 0 || p.version < get("$tb"):
		return "skipped %s with deleted or truncated events: %s"
	case maxCount > 0 && p.version <= get("last")-maxCount, maxAge > 0 && p.time < s.now.Add(-maxAge).UnixNano():
		return "skipped %s with events beyond the $maxCount or $maxAge of their stream: %s"
	}
	return ""
}
