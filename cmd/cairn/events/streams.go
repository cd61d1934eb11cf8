package events

import (
	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

func NewStreams(a *cli.App) *cobra.Command {
	var prefix, after string
	var limit int
	cmd := &cobra.Command{
		Use:   "streams",
		Short: "List streams and their versions",
		Long:  "List all streams by name, with their versions.",
		Example: `  cairn streams
  cairn streams --prefix account-
  cairn streams --after account-42 --limit 10`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return streams(a, cmd, prefix, after, limit) },
	}
	flags := cmd.Flags()
	flags.StringVar(&prefix, "prefix", "", "only streams whose names have this prefix")
	flags.StringVar(&after, "after", "", "start after this name")
	flags.IntVarP(&limit, "limit", "n", 0, "maximum number of results; 0 means no limit")
	return cmd
}

func streams(a *cli.App, cmd *cobra.Command, prefix, after string, limit int) error {
	if limit < 0 {
		return cli.Usagef(cmd, "--limit must be 0 or more")
	}
	c, _, err := a.Connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	t := a.NewTable("STREAM", "VERSION")
	all := c.Streams(cmd.Context(), prefix, after, client.ReadOptions{Limit: limit})
	return cli.AddAll(t, all, func(s event.StreamVersion) {
		t.Add(struct {
			Stream  string `json:"stream"`
			Version uint64 `json:"version"`
		}(s), cli.Styled(s.Stream, cli.Cyan), s.Version)
	})
}
