package importer

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/event"
)

// mapping builds events from table rows or JSON objects according to the --map flags.
type mapping struct {
	stream, typ, id, time    template
	correlationID, causation template
	tags                     []template
	optionalTags             []template // omitted where one of their fields is empty
	data                     template   // source of the whole payload; if empty, members or else all fields are used
	meta                     template   // source of the metadata
	store                    *store     // nil without --from
	tenantPrefix             bool       // value of --tenant-prefix
	members                  []dataMember
	values                   *sheet.Values
}

type dataMember struct {
	name  string
	value template
}

// template is a string with field placeholders, such as order-{Order No}.
type template []piece

// piece is one part of a template: literal text or a field name.
type piece struct {
	text  string
	field bool
}

// parseMapping reads values of --map, such as stream=order-{Order No}.
func parseMapping(flags []string, typ string) (*mapping, error) {
	m := &mapping{}
	single := map[string]*template{"stream": &m.stream, "type": &m.typ, "id": &m.id, "time": &m.time, "data": &m.data,
		"meta": &m.meta, "correlation_id": &m.correlationID, "causation_id": &m.causation}
	if typ != "" {
		m.typ = template{{text: typ}}
	}
	for _, flag := range flags {
		name, text, found := strings.Cut(flag, "=")
		t, err := parseTemplate(text)
		if !found || err != nil {
			return nil, fmt.Errorf("%q: write it like 'stream=order-{Order No}'", flag)
		}
		memberName, isMember := strings.CutPrefix(name, "data.")
		target := single[name]
		switch {
		case target != nil && *target != nil:
			return nil, fmt.Errorf("%s is given twice", name)
		case target != nil:
			*target = t
		case name == "tag":
			m.tags = append(m.tags, t)
		case name == "tag?":
			m.optionalTags = append(m.optionalTags, t)
		case isMember && memberName != "":
			m.members = append(m.members, dataMember{memberName, t})
		default:
			return nil, fmt.Errorf("%q is not one of stream, type, id, time, tag, correlation_id, causation_id, meta, data and data.NAME", name)
		}
	}

	if m.data != nil && m.members != nil {
		return nil, errors.New("give either data or data.NAME")
	}
	if m.data != nil && m.data.single() == "" {
		return nil, errors.New("data must be one field, such as data={payload}")
	}
	if m.meta != nil && m.meta.single() == "" {
		return nil, errors.New("meta must be one field, such as meta={metadata}")
	}
	return m, nil
}

var templateField = regexp.MustCompile(`\{([^{}]+)\}`)

func parseTemplate(s string) (t template, err error) {
	at := 0
	for _, match := range templateField.FindAllStringSubmatchIndex(s, -1) {
		start, end := match[0], match[1] // including the braces
		name := s[match[2]:match[3]]
		if start > at {
			t = append(t, piece{text: s[at:start]})
		}
		t = append(t, piece{text: strings.TrimSpace(name), field: true})
		at = end
	}
	if at < len(s) {
		t = append(t, piece{text: s[at:]})
	}
	isMalformed := func(p piece) bool { return p.text == "" || !p.field && strings.ContainsAny(p.text, "{}") }
	if t == nil || slices.ContainsFunc(t, isMalformed) {
		return nil, errors.New("no template")
	}
	return t, nil
}

// single returns the field name if t consists of exactly one placeholder, and "" otherwise.
func (t template) single() string {
	if len(t) == 1 && t[0].field {
		return t[0].text
	}
	return ""
}

// commonTag returns a tag that all events get, or "".
func (m *mapping) commonTag() string {
	if m == nil {
		return ""
	}
	for _, t := range m.tags {
		if len(t) == 1 && !t[0].field {
			return t[0].text
		}
	}
	return ""
}

// fields returns the names of all fields that are used.
func (m *mapping) fields() (names []string) {
	all := slices.Concat([]template{m.stream, m.typ, m.id, m.time, m.correlationID, m.causation, m.data}, m.tags, m.optionalTags)
	if m.store == nil { // a store may lack its metadata column
		all = append(all, m.meta)
	}
	for _, member := range m.members {
		all = append(all, member.value)
	}
	for _, p := range slices.Concat(all...) {
		if p.field && !slices.Contains(names, p.text) {
			names = append(names, p.text)
		}
	}
	return names
}

// record is a row of a table, or a JSON object.
type record interface {
	// field returns the text of a field, and its value as JSON; "" and nil if it is empty or missing.
	field(name string) (text string, value jsontext.Value, err error)
	// all returns all fields as a JSON object.
	all() (jsontext.Value, error)
	// filled returns the names of the fields that have a value.
	filled() []string
}

// fill builds the event of p from a record. The time stays 0 if none is mapped.
func (m *mapping) fill(p *parsed, r record) (err error) {
	if m.store != nil {
		p.record = r
	}
	if m.store != nil && m.store.check != nil {
		if err := m.store.check(r); err != nil {
			return err
		}
	}
	if p.event, err = m.timeless(r); err != nil {
		return err
	}
	if p.time, err = m.timeOf(r, p.line); err != nil || m.store == nil {
		return err
	}
	return m.store.complete(p, r, m)
}

// timeless builds an event from a record, ignoring the time mapping.
func (m *mapping) timeless(r record) (e event.Event, err error) {
	for _, to := range []struct {
		name string
		t    template
		text *string
	}{
		{"stream", m.stream, &e.Stream}, {"type", m.typ, &e.Type}, {"id", m.id, &e.ID},
		{"correlation_id", m.correlationID, &e.CorrelationID}, {"causation_id", m.causation, &e.CausationID},
	} {
		if *to.text, err = to.t.name(r, to.name); err != nil {
			return e, err
		}
	}
	e.IDChosen = m.id != nil

	if e.Tags, err = m.tagsOf(r); err != nil {
		return e, err
	}

	if name := m.meta.single(); name != "" {
		if text := textOf(r, name); text != "" && text != "null" {
			e.Meta = []byte(text)
			if m.store == nil && !isObject(e.Meta) {
				return e, fmt.Errorf("%s is not a JSON object, but is needed for the metadata", name)
			}
		}
	}
	e.Data, err = m.payload(r)
	return e, err
}

// errEmpty follows the name of a field that has no value.
var errEmpty = errors.New("is empty here")

func (m *mapping) tagsOf(r record) (tags []string, _ error) {
	for i, t := range slices.Concat(m.tags, m.optionalTags) {
		tag, err := t.name(r, "tag")
		switch {
		case err == nil:
			tags = append(tags, tag)
		case !errors.Is(err, errEmpty):
			return nil, err
		case i < len(m.tags):
			return nil, fmt.Errorf("%w; with --map 'tag?=…', such rows get no tag", err)
		}
	}
	return tags, nil
}

// unmapped returns the non-empty fields of a record that the mapping omits. It returns nil if the ID is mapped, because
// the ID then identifies the row.
func (m *mapping) unmapped(r record) []string {
	if m.id != nil || m.data == nil && m.members == nil {
		return nil
	}
	used := m.fields()
	return slices.DeleteFunc(r.filled(), func(name string) bool { return sheet.Find(used, name) >= 0 })
}

// timeOf returns the time of a record, or 0 if no time is mapped.
func (m *mapping) timeOf(r record, line int) (int64, error) {
	text, err := m.time.name(r, "time")
	if err != nil || text == "" {
		return 0, err
	}
	d, err := m.values.Date("", text, line)
	isInfinite := strings.TrimPrefix(text, "-") == "infinity" // Npgsql stores .NET's default time as -infinity
	switch {
	case isInfinite, err == nil && !time.Unix(0, d.Time.UnixNano()).Equal(d.Time):
		return 0, fmt.Errorf("its time %q is out of range; replace it with a time between 1970 and now, or use another field with --map 'time={FIELD}'", text)
	case err != nil:
		return 0, err
	case !d.Zoned:
		return 0, fmt.Errorf("%q has no time zone: add --zone, such as --zone Europe/Berlin or --zone UTC", text)
	}
	return d.Time.UnixNano(), nil
}

var (
	// shortened matches the lossy scientific notation that a spreadsheet saves for a long number in a narrow column.
	shortened = regexp.MustCompile(`^\d([.,]\d+)?E\+(\d+)$`)
	// noValue matches what a spreadsheet shows instead of a value: an error such as #N/A, in some languages, or
	// ### in a narrow column.
	noValue = regexp.MustCompile(`^#(?:N/A|NV|N/D|#+|[\p{Lu}\d/¡]+[!?])$`)
)

// checkName rejects a cell that is unusable in an identifier because it holds a spreadsheet error or a truncated
// number.
func checkName(field, text string) error {
	match := shortened.FindStringSubmatch(text)
	switch {
	case noValue.MatchString(text):
		return fmt.Errorf("%s: the spreadsheet has %s here instead of a value", field, text)
	case match == nil:
		return nil
	}
	exponent := match[2]
	if len(exponent) > 2 || len(exponent) == 2 && exponent >= "15" { // a spreadsheet keeps 15 digits
		return fmt.Errorf("%s: the spreadsheet has lost the last digits of this number, %s: format the column as text, and enter the numbers again", field, text)
	}
	return fmt.Errorf("%s: the spreadsheet has shortened this number to %s: format the column as a text or number, and save the file again", field, text)
}

// name expands t into an identifier, such as a stream name or ID. Every field must have a non-empty scalar value.
func (t template) name(r record, what string) (string, error) {
	var b strings.Builder
	for _, p := range t {
		if !p.field {
			b.WriteString(p.text)
			continue
		}
		text, value, err := r.field(p.text)
		switch {
		case err != nil:
			return "", err
		case value.Kind() == '{' || value.Kind() == '[':
			return "", fmt.Errorf("%s is not a string or number, but is needed for the %s", p.text, what)
		case text == "":
			return "", fmt.Errorf("%s %w, but is needed for the %s", p.text, errEmpty, what)
		}
		if err := checkName(p.text, text); err != nil {
			return "", err
		}
		b.WriteString(text)
	}
	return b.String(), nil
}

func (m *mapping) payload(r record) (jsontext.Value, error) {
	if m.data != nil {
		text, value, err := r.field(m.data.single())
		inner := jsontext.Value(text)
		isEmbedded := isObject(inner) // Kafka tools embed the JSON payload in a string
		if m.store != nil {
			_, isCell := r.(tableRow)
			isEmbedded = (isCell || m.store.quotesData) && inner.IsValid()
		}
		if isEmbedded {
			value = inner
		}
		return value, err
	}
	if m.members == nil {
		return r.all()
	}

	var o object
	for _, member := range m.members {
		if name := member.value.single(); name != "" {
			_, value, err := r.field(name)
			if err != nil {
				return nil, err
			}
			o.add(member.name, value)
			continue
		}
		text, err := member.value.text(r)
		if err != nil {
			return nil, err
		}
		o.add(member.name, cli.AppendQuoted(nil, text))
	}
	return o.end(), nil
}

// text expands t, replacing missing fields with the empty string.
func (t template) text(r record) (string, error) {
	var b strings.Builder
	for _, p := range t {
		text := p.text
		if p.field {
			var err error
			if text, _, err = r.field(p.text); err != nil {
				return "", err
			}
		}
		b.WriteString(text)
	}
	return strings.TrimSpace(b.String()), nil
}

// object builds a JSON object. Each member follows a comma, and end turns the first comma into the opening brace.
type object []byte

// add adds a member, unless it has no value.
func (o *object) add(name string, value jsontext.Value) {
	if value == nil {
		return
	}
	b := append(*o, ',')
	b = cli.AppendQuoted(b, name)
	b = append(b, ':')
	*o = append(b, value...)
}

func (o *object) end() jsontext.Value {
	if len(*o) == 0 {
		return jsontext.Value("{}")
	}
	(*o)[0] = '{'
	return append(jsontext.Value(*o), '}')
}

func isObject(v jsontext.Value) bool { return v.Kind() == '{' && v.IsValid() }
