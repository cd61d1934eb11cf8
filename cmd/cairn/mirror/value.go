package mirror

import (
	"encoding/json/jsontext"
	"regexp"
	"strings"
	"time"

	"cairn/client"
	"cairn/internal/jsonparts"
)

// kind classifies the JSON values of a field.
type kind uint8

const (
	null kind = iota // null, or no value yet
	boolean
	number
	timestamp // a time in UTC
	date      // a date without a time
	text
	document // any JSON
)

// with returns the narrowest kind that includes both k and other.
func (k kind) with(other kind) kind {
	switch {
	case k == other || other == null:
		return k
	case k == null:
		return other
	case min(k, other) >= timestamp && max(k, other) <= text:
		return text
	}
	return document
}

func kindOf(v jsontext.Value) kind {
	switch v.Kind() {
	case 'n':
		return null
	case 't', 'f':
		return boolean
	case '0':
		return number
	case '"':
		s := string(v[1 : len(v)-1])
		if isMoment(s) {
			return timestamp
		}
		if t, err := time.Parse(time.DateOnly, s); err == nil && t.Year() > 0 {
			return date
		}
		return text
	}
	return document
}

// moment matches the format of event.time. time.Parse alone would also accept times such as 09:30:00,5Z, which Postgres rejects.
var moment = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z$`)

// isMoment reports whether a text is a time in UTC, as event.time is.
func isMoment(s string) bool {
	if !strings.HasSuffix(s, "Z") || !moment.MatchString(s) {
		return false
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	return err == nil && t.Year() > 0
}

// microseconds truncates a UTC time to Postgres's precision, and returns the dropped digits.
func microseconds(s string) (kept, lost string) {
	whole, fraction, _ := strings.Cut(strings.TrimSuffix(s, "Z"), ".")
	n := min(len(fraction), 6)
	return whole + "." + fraction[:n] + "0Z", strings.TrimRight(fraction[n:], "0")
}

// row is a projection row with its state split into fields.
type row struct {
	key     string
	members map[string]jsontext.Value

	position uint64 // the position of the row's last event
	stopped  bool   // a later event could not be folded
	keep     bool   // an existing table row keeps its values
}

func rowsOf(from []client.Row) ([]row, error) {
	rows := make([]row, len(from))
	for i := range from {
		rows[i] = row{
			key:      from[i].Key,
			members:  make(map[string]jsontext.Value),
			position: from[i].Position,
			stopped:  from[i].Failed != nil,
		}
		members, err := jsonparts.Of(from[i].State)
		if err != nil {
			return nil, err
		}
		for _, m := range members {
			rows[i].members[m.Name] = m.Value
		}
	}
	return rows, nil
}

// plain returns the unquoted contents of a JSON string, or the JSON text of any other value.
func plain(v jsontext.Value) string {
	if v.Kind() != '"' {
		return string(v)
	}
	b, _ := jsontext.AppendUnquote(nil, v) // the node has validated the JSON
	return string(b)
}

// maxShownValue limits the bytes of a value that a message quotes.
const maxShownValue = 80
