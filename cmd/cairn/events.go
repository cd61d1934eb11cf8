package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/event"
	"cairn/internal/day"
)

// eventWriter writes events as a table or as NDJSON.
type eventWriter struct {
	*table
	oneStream bool // omit the STREAM column, because all events are from one stream
}

// newEventWriter returns a writer to stdout. The last column of the table has the given title.
func (a *app) newEventWriter(oneStream bool, lastTitle string) *eventWriter {
	titles := []string{"POSITION", "STREAM", "VERSION"}
	if oneStream {
		titles = []string{"VERSION", "POSITION"}
	}
	return &eventWriter{a.newTable(append(titles, "TIME", "TYPE", lastTitle)...), oneStream}
}

func (w *eventWriter) write(e event.Event) {
	if w.json {
		_, w.err = w.w.Write(append(event.AppendJSON(w.w.AvailableBuffer(), &e), '\n'))
	} else {
		w.eventRow(&e, content(&e))
	}
}

// eventRow adds an event to the table, with last as the value of the last column.
func (w *eventWriter) eventRow(e *event.Event, last any) {
	position := cell{e.Position, dim}
	values := []any{e.Version, position}
	if !w.oneStream {
		values = []any{position, cell{e.Stream, cyan}, e.Version}
	}
	w.row(append(values, cell{event.FormatTime(e.Time), dim}, cell{e.Type, bold}, last)...)
}

// content returns an event's data and tags as text.
func content(e *event.Event) string {
	var b strings.Builder
	if e.Erased {
		b.WriteString("<erased>")
	} else if e.ContentType == "" {
		b.Write(e.Data)
	} else {
		fmt.Fprintf(&b, "<%s, %s>", e.ContentType, counted(len(e.Data), "byte"))
	}
	for _, tag := range e.Tags {
		b.WriteString(" #" + tag)
	}
	return b.String()
}

// filterFlags are the flags that select events among all streams.
type filterFlags struct {
	types, tags  []string
	filter       event.Filter // the filter, except for its query and time range
	since, until string
}

func (f *filterFlags) register(cmd *cobra.Command, withTimes bool) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.types, "type", nil, "only events of one of these types; repeatable")
	flags.StringArrayVar(&f.tags, "tag", nil, "only events with all these tags; repeatable")
	flags.StringVar(&f.filter.Category, "category", "", "only streams of this category, the part before the first '-'")
	flags.StringVar(&f.filter.StreamPrefix, "prefix", "", "only streams whose names have this prefix")
	for i, text := range f.filter.Attributes() {
		flags.StringVar(text, attributeFlags()[i], "", event.Attributes[i].Search)
	}
	if withTimes {
		flags.StringVar(&f.since, "since", "", "only events since this day, such as 2026-01-31, or time: 2026-01-31T09:30:00Z")
		flags.StringVar(&f.until, "until", "", "only events up to the end of this day, or before this time")
	}
}

// chosen returns the filter that the flags describe.
func (f *filterFlags) chosen(cmd *cobra.Command) (event.Filter, error) {
	filter := f.filter
	if len(f.types)+len(f.tags) > 0 {
		filter.Query.Items = []event.QueryItem{{Types: f.types, Tags: f.tags}}
	}
	for _, t := range []struct {
		name, value string
		edge        day.Edge
		to          *int64
	}{{"since", f.since, day.Begin, &filter.FromTime}, {"until", f.until, day.End, &filter.ToTime}} {
		if t.value == "" {
			continue
		}
		at, err := parseMoment(cmd, t.name, t.value, t.edge)
		if err != nil {
			return filter, err
		}
		*t.to = max(at.UnixNano(), 1) // 0 means no limit
	}
	return filter, nil
}

// explainStream explains an error of reading a stream.
func explainStream(err error) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeNotFound {
		return fmt.Errorf("%s; 'cairn streams' lists the streams", detail(p))
	}
	return err
}

// streamOrAll returns the stream named in args, or "" for all streams. It rejects filters other than type and tag if a
// single stream is named.
func streamOrAll(cmd *cobra.Command, args []string, all bool, filter *event.Filter) (string, error) {
	others := *filter
	others.Query = event.Query{}
	switch {
	case len(args) > 1:
		return "", usagef(cmd, "%s takes one stream, not %d", cmd.Name(), len(args))
	case len(args) == 1 && all:
		return "", usagef(cmd, "specify a stream or --all, not both")
	case len(args) == 1 && !others.IsZero():
		return "", usagef(cmd, "a single stream can be filtered only by --type and --tag")
	case len(args) == 0:
		return "", nil
	}
	if err := event.CheckStreamName(args[0]); err != nil {
		return "", usagef(cmd, "%v", err)
	}
	return args[0], nil
}
