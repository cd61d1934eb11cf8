package events

import (
	"context"
	"iter"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/feature/offline"
)

func NewFind(a *cli.App) *cobra.Command {
	var filters filterFlags
	var limit int
	cmd := &cobra.Command{
		Use:   "find TEXT",
		Short: "Search event data for text",
		Long: `Find events that contain TEXT in a value of their data or metadata, newest first. The search
is case-insensitive. System streams are searched only with --prefix '$'.

A node scans the whole log, without blocking appends. Use a filter to speed up the search,
or Ctrl-C to stop it.`,
		Example: `  cairn find 'Tromsø'
  cairn find ann@example.org --category order --since 2026-12-01
  cairn find 'certificate has expired' --limit 1`,
		Args: cli.ExactArgs(1, "one search string, in quotes if it contains spaces"),
		RunE: func(cmd *cobra.Command, args []string) error { return find(a, cmd, args[0], &filters, limit) },
	}
	cli.LimitFlag(cmd, &limit)
	a.FullFlag(cmd)
	filters.register(cmd, true)
	return cmd
}

func find(a *cli.App, cmd *cobra.Command, text string, filters *filterFlags, limit int) error {
	filter, err := filters.chosen(cmd)
	if err != nil {
		return err
	}
	if filter.Query.IsZero() && !strings.HasPrefix(filter.StreamPrefix, "$") && !strings.HasPrefix(filter.Category, "$") {
		filter.Query.Items = []event.QueryItem{{}} // an empty query item matches all events except system events
	}

	ctx := cmd.Context()
	c, _, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	w := a.NewEventWriter(false, "DATA")
	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	report := func(p offline.Progress) {
		_ = w.Flush() // show the matches so far; the final flush reports any write error
		bar.Stage(p)
	}
	matches := searched(ctx, c, filter, text, limit, report)
	return cli.AddAll(w.Table, matches, func(e event.Event) {
		bar.Clear()
		w.Write(e)
	})
}

// searched yields the events whose data contains text, newest first. It reports progress after every page but the last.
func searched(ctx context.Context, c *client.Client, filter event.Filter, text string, limit int, report func(offline.Progress)) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		found := 0
		page, err := c.Events(ctx, filter, client.ReadOptions{Descending: true, Text: text})
		for ; err == nil; page, err = c.NextPage(ctx, page) {
			for _, e := range page.Events {
				if !yield(e, nil) {
					return
				}
				found++
				if found == limit {
					return
				}
			}
			if page.Next == "" {
				return
			}
			report(offline.Progress{
				Stage: "searching back",
				Done:  page.Position - min(page.Position, searchedTo(page.Next)),
				Total: page.Position,
				Unit:  "events",
			})
		}
		yield(event.Event{}, err)
	}
}

// searchedTo extracts the position that a search has reached from the URL of its next page.
func searchedTo(next string) uint64 {
	u, err := url.Parse(next)
	if err != nil {
		return 0
	}
	n, err := strconv.ParseUint(u.Query().Get("before"), 10, 64)
	if err != nil {
		return 0
	}
	return n
}
