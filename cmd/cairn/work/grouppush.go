package work

import (
	"context"
	"errors"
	"net/url"
	"os"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
)

// pauseEnded returns a function that reports whether an operator has cancelled the retry delay of an event. The
// function returns true only if an earlier call saw the event as delayed.
func pauseEnded(a *cli.App, group string) func(context.Context, uint64) bool {
	var mu sync.Mutex
	lastDelayed := uint64(0)
	return func(ctx context.Context, position uint64) bool {
		isDelayed := false
		err := a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
			g, err := c.Group(ctx, group)
			if err != nil {
				return err
			}
			isListIncomplete := len(g.Delays) < g.Delayed
			isDelayed = isListIncomplete || slices.ContainsFunc(g.Delays, func(d api.DelayedEvent) bool { return d.Position == position })
			return nil
		})
		if err != nil {
			return false
		}

		mu.Lock()
		defer mu.Unlock()
		if isDelayed {
			lastDelayed = position
			return false
		}
		return lastDelayed == position
	}
}

func newGroupPush(a *cli.App) *cobra.Command {
	var f workFlags
	secretFile := ""
	cmd := &cobra.Command{
		Use:   "push GROUP URL",
		Short: "Deliver a consumer group's events to a webhook",
		Long: `Post each event of a consumer group to a URL as a CloudEvent, signed according to Standard
Webhooks (https://www.standardwebhooks.com). The command is an ordinary worker, so you can
run any number of instances. Events with the same key are posted sequentially.

The response status determines the outcome:

  2xx              The event is acknowledged.
  408, 425, 429,   All deliveries pause, for Retry-After or with increasing backoff. The same
  502 to 504,      happens while the receiver is unreachable. This does not count as an
  507, 520 to 530  attempt.
  413, 422         The event is parked, because the receiver rejects the event itself.
  410              The command exits, because the receiver wants no more events.
  other, or none   The event is retried with backoff, and parked after the group's last
  within 20 s      attempt. If different events fail in a row, all deliveries pause.

'cairn group show' shows how long a pause lasts, and 'cairn group retry GROUP --all' ends it.

An event always has the same webhook-id, so the receiver can deduplicate it. A worker that
was suspended may repost an event after later events with the same key. Its Cairn-Fence
header (fencing token) is then lower than theirs.`,
		Example: `  cairn group put mailer --type OrderPlaced
  echo "whsec_$(head -c 32 /dev/urandom | base64)" > mailer.secret
  cairn group push mailer https://example.com/hooks --webhook-secret-file mailer.secret`,
		Args: cli.ExactArgs(2, "a group and a URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			target, err := url.Parse(args[1])
			isHTTP := err == nil && (target.Scheme == "https" || target.Scheme == "http")
			if !isHTTP || target.Host == "" {
				return cli.Usagef(cmd, "%q is not a URL such as https://example.com/hooks", args[1])
			}

			secrets := os.Getenv("CAIRN_WEBHOOK_SECRET")
			if secretFile != "" {
				b, err := a.ReadFile(secretFile)
				if err != nil {
					return cli.Usagef(cmd, "--webhook-secret-file: %v", err)
				}
				secrets = string(b)
			}
			keys, err := webhookKeys(secrets)
			if err != nil {
				return cli.Usagef(cmd, "%v", err)
			}

			ctx, stop := context.WithCancelCause(cmd.Context())
			defer stop(nil)
			cmd.SetContext(ctx)
			hook := newWebhook(ctx, args[1], keys, f.parallel, pauseEnded(a, args[0]))
			err = work(a, cmd, args[0], &f, func(ctx context.Context, d *client.Delivery) error {
				err := hook.post(ctx, d)
				if errors.Is(err, errGone) {
					stop(errGone)
					return client.RetryIn(0, errGone.Error())
				}
				return err
			})
			if errors.Is(context.Cause(ctx), errGone) {
				return cli.Usagef(cmd, "%s: %v", args[1], errGone)
			}
			return err
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&secretFile, "webhook-secret-file", "", "file with one or more signing secrets (whsec_…), each of which adds a signature\n(or set CAIRN_WEBHOOK_SECRET to the secret)")
	cli.RequireValues(cmd.Flags(), "webhook-secret-file")
	a.SchemaFlag(cmd)
	return cmd
}
