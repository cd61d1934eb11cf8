package events

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/day"
)

type appendFlags struct {
	event           event.Event // the event's fields, except for data and meta
	data, meta      string
	expect          uint64
	exists, missing bool
	key             string
	at              string
	noLaterEvents   bool
	settles         bool
	answers         *client.Delivery // the delivery that --settles acknowledges; otherwise nil
}

func NewAppend(a *cli.App) *cobra.Command {
	var f appendFlags
	cmd := &cobra.Command{
		Use:   "append STREAM",
		Short: "Append events to a stream",
		Long: `Append one event to a stream. Without --type, read events from stdin, one JSON object
{"type":…,"data":…,"id":…} per line, and append them atomically.

If the outcome of an append is unknown, retry it with the same --id or --idempotency-key.
The cluster deduplicates the retry.`,
		Example: `  cairn append account-42 --type FundsDeposited --data '{"amount":100}' --tag customer:9
  cairn append account-42 --type FundsWithdrawn --data @withdrawal.json --expect-version 1
  cairn append photo-7 --type PhotoTaken --content-type image/png --data @photo.png
  cairn append account-43 --missing < opening-events.ndjson
  cairn append order-7 --type PaymentTimedOut --at 15m --no-later-events`,
		Args: oneStream,
		RunE: func(cmd *cobra.Command, args []string) error { return runAppend(a, cmd, args[0], &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.event.Type, "type", "t", "", "event type; if omitted, read events from stdin")
	flags.StringVarP(&f.data, "data", "d", "", "event data: JSON, @FILE, or '-' for stdin")
	flags.StringVar(&f.event.ContentType, "content-type", "", "media type of --data if it is not JSON")
	flags.StringVar(&f.event.ID, "id", "", "event ID, unique within the stream (default: generated)")
	flags.StringArrayVar(&f.event.Tags, "tag", nil, "tag to find the event by; repeatable")
	for i, text := range f.event.Attributes() {
		flags.StringVar(text, cli.AttributeFlags()[i], "", event.Attributes[i].About)
	}
	flags.StringVar(&f.meta, "meta", "", "JSON object with metadata")
	flags.Uint64Var(&f.expect, "expect-version", 0, "append only if the stream is at this version (optimistic concurrency)")
	flags.BoolVar(&f.exists, "exists", false, "append only if the stream exists")
	flags.BoolVar(&f.missing, "missing", false, "append only if the stream does not exist")
	flags.StringVar(&f.key, "idempotency-key", "", "assign the IDs KEY/0, KEY/1, … to events that have no ID")
	flags.StringVar(&f.at, "at", "", "schedule the append: after 15m or 2d, at the start of 2026-01-31, or at 2026-01-31T09:30:00Z")
	flags.BoolVar(&f.noLaterEvents, "no-later-events", false, "with --at: append only if the stream receives no event until then")
	flags.BoolVar(&f.settles, "settles", false, "in a 'cairn work' handler: also acknowledge the event being handled")
	cli.RequireValues(flags, "id", "idempotency-key", "at")
	a.SchemaFlag(cmd)
	return cmd
}

func runAppend(a *cli.App, cmd *cobra.Command, stream string, f *appendFlags) error {
	options, err := f.options(cmd)
	if err != nil {
		return err
	}
	when, err := cli.ParseFutureTime(cmd, "at", f.at, day.Begin)
	if err != nil {
		return err
	}
	var events []event.Event
	if f.event.Type != "" {
		var e event.Event
		e, err = eventFromFlags(a, cmd, f)
		events = []event.Event{e}
	} else {
		events, err = eventsFromStdin(a, cmd, stream)
	}
	if err != nil && f.answers == nil { // with --settles, parkRefused handles invalid input below
		return err
	}
	a.EndsWork = f.settles
	return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		if err != nil {
			return parkRefused(ctx, a, c, f.answers, err)
		}
		if f.at != "" {
			return appendAt(ctx, a, c, when, stream, events, f, cmd.Flags().Changed("expect-version"))
		}
		r, err := c.Append(ctx, stream, events, options...)
		if err != nil {
			return parkRefused(ctx, a, c, f.answers, err)
		}
		return printResult(a, stream, len(events), &r)
	})
}

// options returns the append conditions and other options selected by the flags.
func (f *appendFlags) options(cmd *cobra.Command) ([]client.AppendOption, error) {
	var list []client.AppendOption
	if cmd.Flags().Changed("expect-version") {
		list = append(list, client.ExpectVersion(f.expect))
	}
	if f.exists {
		list = append(list, client.Exists())
	}
	if f.missing {
		list = append(list, client.Missing())
	}
	if len(list) > 1 {
		return nil, cli.Usagef(cmd, "specify only one of --expect-version, --exists and --missing")
	}
	if f.noLaterEvents && f.at == "" {
		return nil, cli.Usagef(cmd, "--no-later-events applies to a timer, which needs --at")
	}
	if f.key != "" {
		list = append(list, client.IdempotencyKey(f.key))
	}
	if f.settles {
		if f.at != "" {
			return nil, cli.Usagef(cmd, "specify --at or --settles, not both")
		}
		var err error
		if f.answers, err = cli.DeliveryFromEnv(os.Getenv); err != nil {
			return nil, cli.Usagef(cmd, "--settles: %v", err)
		}
		list = append(list, client.Settles(f.answers), client.ReadIn(f.answers.Log)) // the node checks that the fence belongs to its log
	}
	return list, nil
}

func eventFromFlags(a *cli.App, cmd *cobra.Command, f *appendFlags) (event.Event, error) {
	e := f.event
	var err error
	switch {
	case f.data == "-" && e.ContentType != "":
		e.Data, err = io.ReadAll(a.Stdin)
	case f.data == "-":
		e.Data, err = a.ReadFile("-")
	case strings.HasPrefix(f.data, "@") && e.ContentType != "":
		e.Data, err = os.ReadFile(f.data[1:])
	case strings.HasPrefix(f.data, "@"):
		e.Data, err = a.ReadFile(f.data[1:])
	case f.data != "":
		e.Data = []byte(f.data)
	}
	if err != nil {
		return e, fmt.Errorf("--data: %w", err)
	}
	if e.ContentType == "" && len(e.Data) > 0 {
		e.Data = bytes.TrimSpace(e.Data)
		if err := checkJSON(e.Data); err != nil {
			return e, cli.Usagef(cmd, "--data %v", err)
		}
	}
	if f.meta != "" {
		e.Meta = []byte(f.meta)
		if err := checkJSON(e.Meta); err != nil {
			return e, cli.Usagef(cmd, "--meta %v", err)
		}
		if jsontext.Value(e.Meta).Kind() != '{' {
			return e, cli.Usagef(cmd, "--meta is not a JSON object: %s", words.Truncate(f.meta, 40))
		}
	}
	return e, nil
}

// checkJSON explains why a value typed by the user is not JSON.
func checkJSON(text []byte) error {
	if jsontext.Value(text).IsValid() {
		return nil
	}
	_, err := jsontext.NewDecoder(bytes.NewReader(text)).ReadValue()
	reason := `a string needs quotes: '"…"'; other content needs --content-type`
	switch {
	case err == nil:
		reason = "unexpected data after the value"
	case text[0] == '\'':
		reason = `this shell keeps single quotes: write "{\"amount\":100}"`
	case strings.Contains(err.Error(), "surrogate"):
		reason = `it has half of a surrogate pair: a character such as 😀 is \ud83d\ude00`
	case bytes.ContainsAny(text[:1], `{["`):
		reason = strings.TrimPrefix(err.Error(), "jsontext: ")
		if bytes.ContainsRune(text, ':') && !bytes.ContainsRune(text, '"') {
			reason = `keys and strings need double quotes, which shells remove: write '{"amount":100}'`
		}
	}
	return fmt.Errorf("is not JSON: %s (%s)", words.Truncate(string(text), 40), reason)
}

// eventsFromStdin reads one event per line.
func eventsFromStdin(a *cli.App, cmd *cobra.Command, stream string) ([]event.Event, error) {
	if cli.IsTerminal(a.Stdin) {
		return nil, cli.Usagef(cmd, "specify --type, or pass events on stdin, one JSON object per line")
	}
	for _, name := range append(cli.AttributeFlags(), "data", "content-type", "id", "tag", "meta") {
		if cmd.Flags().Changed(name) {
			return nil, cli.Usagef(cmd, "--%s describes a single event, which needs --type", name)
		}
	}
	events, err := importer.ReadEvents(a.Stdin, stream)
	if err != nil {
		return nil, err
	}
	if len(events) == 0 {
		return nil, cli.Usagef(cmd, "--type is not set, and stdin contains no events")
	}
	return events, nil
}

func printResult(a *cli.App, stream string, events int, r *client.Result) error {
	where := fmt.Sprintf("position %d", r.First)
	if r.Last != r.First {
		where = fmt.Sprintf("positions %d to %d", r.First, r.Last)
	}
	what := words.Counted(events, "event") + " at " + where
	if r.Duplicate {
		what = "it had been appended before, at " + where
	}
	switch {
	case r.Deleted:
		what += "; it was deleted since, and nothing was appended now"
	case r.Erased:
		what += "; its data was erased since, and could not be compared"
	}
	form := appendForm{r.First, r.Last, r.Version, r.Versions, event.FormatTime(r.Time.UnixNano()), r.Duplicate, r.Erased, r.Deleted, r.IDs}
	return a.PrintDone(form, "%s is at version %d: %s\n", stream, r.Version, what)
}

type appendForm struct {
	FirstPosition uint64            `json:"first_position"`
	LastPosition  uint64            `json:"last_position"`
	Version       uint64            `json:"version"`
	Versions      map[string]uint64 `json:"versions"`
	Time          string            `json:"time"`
	Duplicate     bool              `json:"duplicate"`
	Erased        bool              `json:"erased,omitzero"`
	Deleted       bool              `json:"deleted,omitzero"`
	IDs           []string          `json:"ids,omitempty"`
}

// appendAt schedules the events of 'cairn append --at' as a timer.
func appendAt(ctx context.Context, a *cli.App, c *client.Client, when cli.FutureTime, stream string, events []event.Event, f *appendFlags, expectsVersion bool) error {
	scheduled := event.Append{Events: events, Key: f.key}
	for i := range scheduled.Events {
		scheduled.Events[i].Stream = stream
	}
	switch {
	case expectsVersion && f.expect > 0:
		scheduled.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: f.expect}}
	case f.exists:
		scheduled.Conditions = []event.Condition{{Kind: event.StreamExists, Stream: stream}}
	case f.missing || expectsVersion:
		scheduled.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: stream}}
	}
	if f.noLaterEvents {
		scheduled.Conditions = append(scheduled.Conditions, event.Condition{Kind: event.NoLaterEvents, Stream: stream})
	}
	var timer client.TimerSet
	var err error
	if when.In > 0 {
		timer, err = c.AppendIn(ctx, when.In, scheduled)
	} else {
		timer, err = c.AppendAt(ctx, when.At, scheduled)
	}
	if err != nil {
		return err
	}
	if timer.Erased || timer.Deleted {
		return a.PrintDone(&timer, "nothing was scheduled: this repeats timer %s, whose events were since erased or deleted\n", timer.Timer)
	}
	return a.PrintDone(&timer, "%s will be appended at %s; to stop that: cairn timer cancel %s\n", words.Counted(len(events), "event"), timer.At.UTC().Format(time.RFC3339), timer.Timer)
}
