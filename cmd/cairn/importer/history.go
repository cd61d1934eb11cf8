package importer

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/jsonparts"
)

// originalTime is the metadata field for a time that the log can't give to the event.
const originalTime = "original_time"

// errTimeLost rejects an event with its own timestamp, which a running cluster cannot preserve.
var errTimeLost = errors.New(`the log gives each event the time of its append: leave "time" out, or put it into the data, or begin a new log with --data`)

// cutHistory removes "time" and the other fields of 'cairn export --full' from an event, because an append can't have
// them, and sets p.time and p.version. It does not change an event in the format that reads return.
func (p *parsed) cutHistory(text jsontext.Value) (jsontext.Value, error) {
	if !bytes.Contains(text, []byte(`"time"`)) || !isObject(text) {
		return text, nil
	}
	fields, err := jsonparts.Of(text)
	isExport := slices.ContainsFunc(fields, func(f jsonparts.Part) bool { return f.Name == "origin" })
	var others object
	for _, f := range fields {
		switch {
		case f.Name == "time":
			var moment []byte
			if moment, err = jsontext.AppendUnquote(nil, f.Value); err == nil {
				p.time, err = event.ParseTime(string(moment))
			}
		case isExport && f.Name == "version":
			p.version, err = strconv.Atoi(string(f.Value))
		case isExport && (f.Name == "position" || f.Name == "by"): // dropped
		case f.Name == "position": // the format that reads return
			return text, nil
		default:
			others.add(f.Name, f.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return others.end(), err
}

// keptTime reports whether cutHistory has left "time" in text because of a syntax error. Decoding then rejects that valid
// field before it reaches the error.
func keptTime(text jsontext.Value) bool {
	return text.Kind() == '{' && bytes.Contains(text, []byte(`"time"`)) && !text.IsValid()
}

// addMeta adds a field to the metadata, unless the event is erased. It never replaces a value: if the name is taken, it
// gets a leading underscore.
func addMeta(e *event.Event, name, text string) {
	var meta object
	value := cli.AppendQuoted(nil, text)
	fields, _ := jsonparts.Of(e.Meta) // the metadata are empty or a valid object
	for _, f := range fields {
		if f.Name == name {
			if !bytes.Equal(f.Value, value) {
				addMeta(e, "_"+name, text)
			}
			return
		}
		meta.add(f.Name, f.Value)
	}
	meta.add(name, value)
	if !e.Erased {
		e.Meta = meta.end()
	}
}

// withoutOriginalTime returns a stored event without the metadata field that fitNewLog may have added. An event from a
// file, which has no position, is returned unchanged.
func withoutOriginalTime(e event.Event) *event.Event {
	fields, _ := jsonparts.Of(e.Meta) // the metadata are empty or a valid object
	last := len(fields) - 1
	if e.Position > 0 && last >= 0 && fields[last].Name == originalTime {
		var meta object
		for _, f := range fields[:last] {
			meta.add(f.Name, f.Value)
		}
		e.Meta = nil
		if last > 0 {
			e.Meta = meta.end()
		}
	}
	return &e
}

// isStoredAs reports whether an import of e has produced the stored event.
func isStoredAs(stored, e *event.Event) bool {
	return event.SameContent(stored, e) || event.SameContent(withoutOriginalTime(*stored), e)
}

// fitNewLog makes p the next event of a new log. Times in a log never decrease, and the order of the file takes
// precedence, so an event whose time steps back gets the time of its predecessor.
func (i *importFile) fitNewLog(p *parsed) error {
	e := &p.event
	switch {
	case p.time == 0:
		return errors.New(`it has no time: add "time" to it, make it of a field with --map 'time={…}', or use 'cairn export --full'`)
	case p.time < 0:
		return fmt.Errorf("its time %s is before 1970", event.FormatTime(p.time))
	case p.time > time.Now().UnixNano():
		return fmt.Errorf("its time %s is in the future", event.FormatTime(p.time))
	case p.time < i.lastTime:
		i.steppedBack.add(p.line)
		i.largestStep = max(i.largestStep, time.Duration(i.lastTime-p.time))
		addMeta(e, originalTime, event.FormatTime(p.time))
		p.time = i.lastTime
	}

	i.lastTime = p.time
	if p.isDangling {
		i.flags.detach(p)
	}
	if i.flags.Table.mapping == nil && len(e.Data) > 0 {
		return nil
	}
	// No server parses these events, so do as a server would: validate and compact mapped JSON, and store missing data
	// as null.
	line, err := client.EncodeEvent(nil, e)
	if err != nil {
		return err
	}
	*e, err = event.DecodeNew(line)
	return err
}

// checkVersion finds, in a full export, the compensations of events that the file lacks. Only streams whose first events
// are missing can have any.
func (i *importFile) checkVersion(p *parsed) error {
	e := &p.event
	seen := &i.ids.counts
	if p.record != nil || p.version <= 0 {
		return seen.err
	}

	countInFile := seen.add(keyOf(e.Stream), 1) + 1
	if countInFile == 1 && p.version > 1 && i.flags.RemovedAnew {
		p.note("warning: a stream begins after version 1 in %s: %s. If it was truncated before the export, its rows will lack the earlier events")
	}
	if p.version > countInFile {
		p.isDangling = e.Compensates != "" && seen.get(keyOf(e.Stream, e.Compensates)) == 0
		seen.set(keyOf(e.Stream, e.ID), 1)
	}
	return seen.err
}

// detach moves "compensates" to the metadata, because a log rejects the compensation of an event that it never had.
func (f *Options) detach(p *parsed) {
	f.Table.Note(fmt.Sprintf("line %d compensates an event that was deleted or not exported, so the ID is moved to meta.original_compensates", p.line))
	addMeta(&p.event, "original_compensates", p.event.Compensates)
	p.event.Compensates = ""
}
