package events

import (
	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/day"
)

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
		flags.StringVar(text, cli.AttributeFlags()[i], "", event.Attributes[i].Search)
	}
	if withTimes {
		flags.StringVar(&f.since, "since", "", "only events since this day, such as 2026-01-31, or time: 2026-01-31T09:30:00Z")
		flags.StringVar(&f.until, "until", "", "only events up to the end of this day, or before this time")
	}
}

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
		at, err := cli.ParseTime(cmd, t.name, t.value, t.edge)
		if err != nil {
			return filter, err
		}
		*t.to = max(at.UnixNano(), 1) // 0 means no limit
	}
	return filter, nil
}

// streamOrAll returns the stream named in args, or "" for all streams. It rejects filters other than type and tag if a
// single stream is named.
func streamOrAll(cmd *cobra.Command, args []string, all bool, filter *event.Filter) (string, error) {
	others := *filter
	others.Query = event.Query{}
	switch {
	case len(args) > 1:
		return "", cli.Usagef(cmd, "%s takes one stream, not %d", cmd.Name(), len(args))
	case len(args) == 1 && all:
		return "", cli.Usagef(cmd, "specify a stream or --all, not both")
	case len(args) == 1 && !others.IsZero():
		return "", cli.Usagef(cmd, "a single stream can be filtered only by --type and --tag")
	case len(args) == 0:
		return "", nil
	}
	if err := event.CheckStreamName(args[0]); err != nil {
		return "", cli.Usagef(cmd, "%v", err)
	}
	return args[0], nil
}

// oneStream checks that the only argument is the name of a stream.
func oneStream(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.Usagef(cmd, `%s takes the name of one stream, not also %q; put text with spaces or quotes into single quotes, such as --data '{"amount":100}'`, cmd.Name(), args[1])
	}
	if len(args) == 0 {
		return cli.Usagef(cmd, "name the stream: cairn %s account-42", cmd.Name())
	}
	if err := event.CheckStreamName(args[0]); err != nil {
		return cli.Usagef(cmd, "%v", err)
	}
	return nil
}

func rawFlag(cmd *cobra.Command, raw *bool) {
	cmd.Flags().BoolVar(raw, "raw", false, "return events as stored, without upcasting to the latest schema")
}
