package projections

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// previewSchema runs a trial of a schema and returns the result, or nil if it found no problems. In text mode it prints
// the findings and, on a terminal, asks for confirmation. It ignores a failed trial, because older nodes can register
// schemas but not try them, and the registration reports any real error.
func previewSchema(ctx context.Context, a *cli.App, c *client.Client, typ string, number uint32, body []byte, yes, stopRows bool) (*client.SchemaTrial, error) {
	trial, err := c.TrySchema(ctx, typ, number, body)
	if err != nil {
		return nil, nil
	}
	if a.Text() && (trial.Found() || trial.Unnamed != nil) {
		printSchemaTrial(a.Stderr, &trial, typesOf(ctx, c))
	}
	if !trial.Found() {
		return nil, nil
	}
	willBeRefused := trial.Refusal != "" && !stopRows
	if yes || !cli.IsTerminal(a.Stdin) || !a.Text() || willBeRefused {
		return &trial, nil
	}
	return &trial, a.Confirm(a.Resolved.Label(), "permanently register this schema?")
}

// typeLookup returns the active schema versions of a type, or the zero value if they are unknown.
type typeLookup func(typ string) client.TypeSchemas

func typesOf(ctx context.Context, c *client.Client) typeLookup {
	return func(typ string) client.TypeSchemas {
		types, _ := c.Types(ctx) // after an error, the advice names no version
		for _, t := range types {
			if t.Type == typ {
				return t
			}
		}
		return client.TypeSchemas{}
	}
}

// printSchemaTrial prints what a schema would change.
func printSchemaTrial(w io.Writer, trial *client.SchemaTrial, types typeLookup) {
	cli.PrintEach(w, "these events can't be upcast to the new schema:", trial.Unreadable, func(e api.UnreadEvent) string {
		return fmt.Sprintf("position %s, stream %s: %s", words.Thousands(e.Position), e.Stream, e.Reason)
	})
	cli.PrintEach(w, "these projections would fail on or reject events of the new schema; update them in the same release:", trial.Examples,
		func(p api.FailedExample) string { return p.Projection + ": " + p.Reason })
	cli.PrintEach(w, "these rows would stop:", trial.Stops, cli.StoppedRowText)
	cli.PrintEach(w, "guards would reject these events if they were sent again:", trial.Refused, func(e api.RefusedEvent) string {
		return fmt.Sprintf("position %s, stream %s, by projection %s: %s", words.Thousands(e.Position), e.Stream, e.Projection, e.Reason)
	})
	cli.PrintEach(w, "these projections would compute different values; if that is unintended, update them in the same release:", trial.Changed, func(p api.ChangedValues) string {
		return fmt.Sprintf("%s, from position %s on: %s", p.Projection, words.Thousands(p.Position), p.Reason)
	})
	if trial.Unnamed != nil {
		printUnnamed(w, trial, types)
	}

	cli.PrintEach(w, "these callers read events of the type in the last day, as far as the node knows:", trial.Readers, func(p api.SchemaReader) string {
		form := "without a schema version"
		if p.Schema > 0 {
			form = fmt.Sprintf("using schema %d", p.Schema)
		}
		if p.AllTypes {
			form = "all types, " + form
		}
		return fmt.Sprintf("%s, %s, last at %s", cmp.Or(p.By, "callers without a token"), form, p.Last.Format(time.RFC3339))
	})
	cli.PrintEach(w, "these callers appended the newest events; if they sent them again without a schema number, this would happen:", trial.Writers, func(p api.SchemaWriter) string {
		outcome := "no change"
		if p.Refused+p.Changed > 0 {
			outcome = fmt.Sprintf("%s rejected, %s with another meaning: %s", words.Thousands(p.Refused), words.Thousands(p.Changed), p.Reason)
		}
		form := "without a schema"
		if p.Schema > 0 {
			form = fmt.Sprintf("schema %d", p.Schema)
		}
		return fmt.Sprintf("%s, %s: %s, the newest at position %s: %s",
			cmp.Or(p.By, "callers without a token"), form, words.Counted(p.Events, "event"), words.Thousands(p.Last), outcome)
	})
}

// printUnnamed prints how a schema would change the data read by clients that do not specify a schema version.
func printUnnamed(w io.Writer, trial *client.SchemaTrial, types typeLookup) {
	read := trial.Unnamed
	before, after := differing(read.Before, read.After)
	switch {
	case read.Reason != "":
		after = "their reads fail: " + read.Reason
	case read.Type != trial.Type:
		before = trial.Type + " " + before
		after = read.Type + " " + after
	case before == "{}":
		before = "the same data without these fields"
	}
	fmt.Fprintf(w, "clients that specify no schema version will read different data, for example at position %s, stream %s:\n", words.Thousands(read.Position), words.Printable(read.Stream))
	fmt.Fprintf(w, "  now:  %s\n  then: %s\n", words.Printable(before), words.Printable(after))
	if trial.Number > 1 && trial.DisturbsUnnamed() {
		fmt.Fprintf(w, "  if clients expect the current format, %s\n", unnamedAdvice(read, types(trial.Type)))
	}
}

// unnamedAdvice says how to avoid the change u to a type whose active versions are now.
func unnamedAdvice(u *api.UnnamedRead, now client.TypeSchemas) string {
	switch {
	case u.Reason != "": // only a conversion to an older version fails a read, so "unnamed" is already set
		return `the schema needs a "downcast" that can convert this event`
	case now.Newest == 0, now.ReadAs != "" && now.ReadAs != now.Type:
		return `keep them on the version in 'cairn schema list', with a "downcast" that restores the data`
	case u.Schema == cmp.Or(now.Unnamed, now.Newest): // they stay on their version
		return `correct the "downcast", because it does not restore the data`
	case now.Unnamed != 0:
		return fmt.Sprintf(`keep "unnamed": %d, which they read today, with a "downcast" that restores the data`, now.Unnamed)
	}
	return fmt.Sprintf(`the schema needs a "downcast" that restores the data, and either "unnamed": %d or clients that request schema %[1]d`, now.Newest)
}

// differing formats two JSON values, omitting the top-level fields that are equal in both.
func differing(before, after jsontext.Value) (beforeText, afterText string) {
	before, after = withoutEqualFields(before, after)
	return words.Clip(before, maxShownData), words.Clip(after, maxShownData)
}

// withoutEqualFields removes the top-level fields that two objects have in common. It returns other values unchanged.
func withoutEqualFields(before, after jsontext.Value) (oldRest, newRest jsontext.Value) {
	var oldFields, newFields map[string]jsontext.Value
	if json.Unmarshal(before, &oldFields) != nil || json.Unmarshal(after, &newFields) != nil {
		return before, after
	}
	if maps.EqualFunc(oldFields, newFields, slices.Equal) { // only the event type differs, so show all fields
		return before, after
	}

	for name, v := range oldFields {
		if other, ok := newFields[name]; ok && slices.Equal(other, v) {
			delete(oldFields, name)
			delete(newFields, name)
		}
	}
	oldRest, oldErr := json.Marshal(oldFields, json.Deterministic(true))
	newRest, newErr := json.Marshal(newFields, json.Deterministic(true))
	if oldErr != nil || newErr != nil {
		return before, after
	}
	return oldRest, newRest
}

// maxShownData limits the bytes of a value that a message quotes.
const maxShownData = 300
