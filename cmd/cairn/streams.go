package main

import (
	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/event"
)

func (a *app) newStreams() *cobra.Command {
	var prefix, after string
	var limit int
	cmd := &cobra.Command{
		Use:   "streams",
		Short: "List streams and their versions",
		Long:  "List all streams by name, with their versions.",
		Example: `  cairn streams
  cairn streams --prefix account-
  cairn streams --after account-42 --limit 10`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.streams(cmd, prefix, after, limit) },
	}
	flags := cmd.Flags()
	flags.StringVar(&prefix, "prefix", "", "only streams whose names have this prefix")
	flags.StringVar(&after, "after", "", "start after this name")
	flags.IntVarP(&limit, "limit", "n", 0, "maximum number of results; 0 means no limit")
	return cmd
}

func (a *app) streams(cmd *cobra.Command, prefix, after string, limit int) error {
	if limit < 0 {
		return usagef(cmd, "--limit must be 0 or more")
	}
	c, _, err := a.connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	t := a.newTable("STREAM", "VERSION")
	all := c.Streams(cmd.Context(), prefix, after, client.ReadOptions{Limit: limit})
	return addAll(t, all, func(s event.StreamVersion) {
		t.add(struct {
			Stream  string `json:"stream"`
			Version uint64 `json:"version"`
		}(s), cell{s.Stream, cyan}, s.Version)
	})
}
