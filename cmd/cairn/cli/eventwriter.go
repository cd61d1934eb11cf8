package cli

import (
	"fmt"
	"strings"

	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/conversation"
)

// EventWriter writes events as a table or as NDJSON.
type EventWriter struct {
	*Table
	oneStream bool // omit the STREAM column, because all events are from one stream
}

// NewEventWriter returns a writer to stdout. The last column of the table has the given title.
func (a *App) NewEventWriter(oneStream bool, lastTitle string) *EventWriter {
	titles := []string{"POSITION", "STREAM", "VERSION"}
	if oneStream {
		titles = []string{"VERSION", "POSITION"}
	}
	return &EventWriter{a.NewTable(append(titles, "TIME", "TYPE", lastTitle)...), oneStream}
}

// Write adds an event to the output.
func (w *EventWriter) Write(e event.Event) {
	if w.JSON {
		_, w.Err = w.Writer.Write(append(event.AppendJSON(w.Writer.AvailableBuffer(), &e), '\n'))
	} else {
		w.EventRow(&e, EventText(&e))
	}
}

// EventRow adds an event to the table, with last as the value of the last column.
func (w *EventWriter) EventRow(e *event.Event, last any) {
	position := Cell{e.Position, Dim}
	values := []any{e.Version, position}
	if !w.oneStream {
		values = []any{position, Cell{e.Stream, Cyan}, e.Version}
	}
	typ := e.Type
	if e.History {
		typ += " (history)"
	}
	w.Row(append(values, Cell{event.FormatTime(e.Time), Dim}, Cell{typ, Bold}, last)...)
}

// EventText returns the message text of an AI agent conversation event, or the data and tags of any other event.
func EventText(e *event.Event) string {
	if text, ok := conversation.Text(e); ok {
		return text
	}
	return EventContent(e)
}

// EventContent returns an event's data and tags as text.
func EventContent(e *event.Event) string {
	var b strings.Builder
	if e.Erased {
		b.WriteString("<erased>")
	} else if e.ContentType == "" {
		b.Write(e.Data)
	} else {
		fmt.Fprintf(&b, "<%s, %s>", e.ContentType, words.Counted(len(e.Data), "byte"))
	}
	for _, tag := range e.Tags {
		b.WriteString(" #" + tag)
	}
	return b.String()
}

// ByText formats the name of the token that appended an event. It returns "" if the name is unknown.
func ByText(by string) string {
	if by == "" {
		return ""
	}
	return " (by " + by + ")"
}
