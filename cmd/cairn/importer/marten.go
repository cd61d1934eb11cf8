package importer

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// marten reads the table mt_events.
var marten = &store{
	maps:    []string{"stream={stream_id}", "type={type}", "id={id}", "time={timestamp}", "data={data}", "meta={headers}"},
	version: "version", firstVersion: 1, correlation: "correlation_id", causation: "causation_id",
	tenant: "tenant_id", noTenant: []string{"*DEFAULT*"},
	kept: []string{"mt_dotnet_type", "user_name"}, flags: []string{"is_archived", "is_skipped"},
	order: "concurrent appends can take seq_id out of order, so use: order by max(seq_id) over (partition by tenant_id, stream_id, is_archived order by version), version",
	check: checkMarten, finish: finishMarten, survey: surveyMarten, hides: martenHides,
}

// checkMarten skips tombstones, which fill the sequence numbers of failed transactions. An application may have a type
// of the same name.
func checkMarten(r record) error {
	namespace, _, _ := strings.Cut(textOf(r, "mt_dotnet_type"), ".Events.")
	if textOf(r, "type") == "tombstone" && slices.Contains([]string{"", "Marten", "JasperFx"}, namespace) {
		return errInternal
	}
	return nil
}

func finishMarten(p *parsed, owner tenant) error {
	e := &p.event
	tags, err := martenTags(textOf(p.record, "tags"))
	if err != nil {
		return err
	}
	for _, tag := range tags {
		tag = owner.tag(tag) // Marten's tag queries see only one tenant
		if !slices.Contains(e.Tags, tag) {
			e.Tags = append(e.Tags, tag)
		}
	}
	p.isSnapshot = strings.Contains(textOf(p.record, "mt_dotnet_type"), ".Events.Compacted`1")
	if p.isSnapshot {
		p.note("warning: %s with the snapshot of a compacted stream: %s. Projections must handle this event type, because it replaces the earlier events")
	}
	if text := textOf(p.record, "bdata"); text != "" {
		digits, isHex := strings.CutPrefix(text, `\x`)
		data, err := hex.DecodeString(digits)
		if !isHex || err != nil {
			return errors.New("bdata is not hexadecimal; export it with bytea_output set to hex")
		}
		p.setBinary(data)
	}
	return nil
}

var (
	hstorePair   = regexp.MustCompile(`"((?:[^"\\]|\\.)*)"=>"((?:[^"\\]|\\.)*)"(?:, |$)`)
	hstoreEscape = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
)

// martenTags returns sorted tags of the form NAME:VALUE. The text is an hstore, in its own format or as a JSON object,
// or a JSON array of finished tags.
func martenTags(text string) (tags []string, err error) {
	var byName map[string]string
	switch {
	case hstorePair.ReplaceAllString(text, "") == "":
		for _, pair := range hstorePair.FindAllStringSubmatch(text, -1) {
			tags = append(tags, hstoreEscape.Replace(pair[1]+":"+pair[2]))
		}
	case json.Unmarshal([]byte(text), &byName) == nil:
		for name, value := range byName {
			tags = append(tags, name+":"+value)
		}
	case json.Unmarshal([]byte(text), &tags) != nil:
		return nil, errors.New("tags is neither an hstore nor a JSON array of strings; convert it with to_json")
	}
	slices.Sort(tags)
	return tags, nil
}

func martenStream(r record) countKey { return keyOf(textOf(r, "tenant_id"), textOf(r, "stream_id")) }

// surveyMarten records the streams that have active events.
func surveyMarten(s *survey, p *parsed) {
	if !isSet(p.record, "is_archived") {
		s.set(martenStream(p.record), 1)
	}
}

// martenHides skips an archived stream whose ID is in use again, because its events would become part of the new stream.
func martenHides(s *survey, p *parsed) skipped {
	if isSet(p.record, "is_archived") && s.get(martenStream(p.record)) > 0 {
		return "warning: skipped %s of archived streams whose ID is in use again: %s. To keep them, give them another stream_id in the query"
	}
	return ""
}
