package sqlplan

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"time"

	"cairn/cmd/cairn/words"
)

// times describes the times among some values.
type times struct {
	formats    map[format]bool
	name       string // of a value that is a time, for messages
	unreadable string // a value that resembles a time but cannot be parsed
	isUnknown  bool   // a value may be a time of any format, or a prefix of one
}

var (
	timePrefix = regexp.MustCompile(`^\d{4}(-\d\d(-\d\d[T ](\d\d)?)?)?$`)
	timeLike   = regexp.MustCompile(`^\d{1,4}[-/.]\d\d?[-/.]\d`)
)

// add records a value. name describes where it comes from.
func (t *times) add(name, s string) {
	_, f, ok := parseTime(s)
	switch {
	case ok:
		t.formats[f] = true
		t.name = name
	case timePrefix.MatchString(s):
		t.isUnknown = true
	case t.unreadable == "" && timeLike.MatchString(s):
		t.unreadable = words.Clip(literal(s), maxShownValue)
	}
}

func (t *times) merge(other times) {
	maps.Copy(t.formats, other.formats)
	t.name = max(t.name, other.name)
	t.unreadable = max(t.unreadable, other.unreadable)
	t.isUnknown = t.isUnknown || other.isUnknown
}

func (t *times) isEmpty() bool { return len(t.formats) == 0 && t.unreadable == "" && !t.isUnknown }

// all reports whether the format of every time is known and passes a test.
func (t *times) all(test func(format) bool) bool {
	for f := range t.formats {
		if !test(f) {
			return false
		}
	}
	return !t.isUnknown
}

// timesOf returns the times that some instructions can produce.
func (c *collator) timesOf(ctx context.Context, p *program, sources []*instruction) (times, error) {
	result := times{formats: make(map[format]bool)}
	for _, in := range sources {
		v := p.value(in)
		name := in.function()
		column := p.column(in)
		switch {
		case column != nil && column.name == column.table.TimeColumn:
			result.add(v.name, "2006-01-02T15:04:05.000000000Z")
		case v.query != "":
			found, err := c.scan(ctx, v)
			if err != nil {
				return result, err
			}
			result.merge(found)
		case in.op == "String8":
			result.add(v.name, in.p4)
		case name == "date" || name == "current_date":
			result.add("the result of "+name, time.DateOnly)
		case name == "datetime" || name == "current_timestamp":
			result.add("the result of "+name, time.DateTime)
			result.isUnknown = result.isUnknown || len(p.inputs(in)) > 1 // a modifier can add milliseconds
		case slices.Contains(v.kinds, text), in.op == "VColumn", extracting[name]:
			result.isUnknown = true
		}
	}
	return result, nil
}

// scan returns the times in a column or a JSON field. It reads each one only once.
func (c *collator) scan(ctx context.Context, v value) (times, error) {
	if result, known := c.scanned[v.query]; known {
		return result, nil
	}
	result := times{formats: make(map[format]bool)}
	// The range selects strings that begin with a digit, and can use an index.
	rows, err := c.conn.QueryContext(ctx, "SELECT v FROM ("+v.query+") WHERE v >= '0' AND v < ':' AND v GLOB '????-??-??*'")
	if err != nil {
		return result, err
	}
	defer rows.Close()
	for rows.Next() {
		var s string
		if err := rows.Scan(&s); err != nil {
			return result, err
		}
		result.add(v.name, s)
	}
	c.scanned[v.query] = result
	return result, rows.Err()
}
