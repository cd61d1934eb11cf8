package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/internal/sleep"
)

// Connect returns a client and the cluster status from the first node that responds. It retries for up to --timeout,
// but fails immediately if every connection is refused or cannot be attempted.
func (a *App) Connect(ctx context.Context) (*client.Client, client.Cluster, error) {
	target, err := a.Target()
	if err != nil {
		return nil, client.Cluster{}, err
	}
	c, err := a.NewClient(target, client.Config{RetryFor: a.Timeout, AttemptTimeout: min(a.Timeout, 5*time.Second), Schemas: a.schemas})
	if err != nil {
		return nil, client.Cluster{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	begun := time.Now()
	warned := false
	unreachable := &unreachableError{nodes: target.Nodes, chosen: target.Explicit, context: target.Context, needsSudo: target.needsSudo}
	for {
		status, err := c.Discover(ctx)
		if err == nil {
			a.members.Store(&status.Members)
			return c, status, nil
		}
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Code != "" && p.Status < 500 {
			if p.Code == client.CodeRateLimited && a.EndsWork {
				return c, client.Cluster{}, nil
			}
			deadline, _ := ctx.Deadline()
			mayWait := p.Code == client.CodeRateLimited && time.Until(deadline) > 2*time.Second
			if mayWait && sleep.For(ctx, time.Second) == nil {
				continue
			}
			c.Close()
			return nil, client.Cluster{}, p // a node rejected the request, so a retry would fail too
		}

		failedBefore := unreachable.err != nil
		if !failedBefore || !errors.Is(err, context.DeadlineExceeded) { // keep the earlier error, which is more informative than a timeout
			unreachable.err = err
		}
		if !mayRespond(err) || sleep.For(ctx, 250*time.Millisecond) != nil {
			if errors.Is(ctx.Err(), context.Canceled) {
				unreachable.err = ctx.Err()
			}
			c.Close()
			return nil, client.Cluster{}, unreachable
		}
		if !warned && (failedBefore || time.Since(begun) > time.Second) { // do not warn about a single failed request
			warned = true
			fmt.Fprintf(a.Stderr, "cairn: no response yet from %s (%s); trying for up to %s\n", strings.Join(target.Nodes, ", "), words.OneLine(LastLine(err)), a.Timeout)
		}
	}
}

// mayRespond reports whether a retry could succeed after an error of Discover: a node accepted the connection, or the
// dial timed out. A load balancer, such as a Kubernetes Service, sends some connections to a dead machine for a while.
func mayRespond(err error) bool {
	var joined interface{ Unwrap() []error }
	return errors.As(err, &joined) && slices.ContainsFunc(joined.Unwrap(), func(err error) bool {
		var dial *net.OpError
		if errors.As(err, &dial) && dial.Op == "dial" {
			return dial.Timeout()
		}
		return !client.IsUntrusted(err)
	})
}

// Request returns a RunE function that calls f with a client and the command's arguments, limited by --timeout.
func (a *App) Request(f func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return f(ctx, c, args) })
	}
}

// Connected is like Request, but --timeout limits only each request, so f can run for any length of time.
func (a *App) Connected(f func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, _, err := a.Connect(cmd.Context())
		if err != nil {
			return err
		}
		defer c.Close()
		return f(cmd.Context(), c, args)
	}
}

// Handler is like Request, for a function that also takes the App.
func (a *App) Handler(f func(context.Context, *App, *client.Client, []string) error) func(*cobra.Command, []string) error {
	return a.Request(func(ctx context.Context, c *client.Client, args []string) error { return f(ctx, a, c, args) })
}

// WithClient calls f with a client and a context that expires after --timeout.
func (a *App) WithClient(parent context.Context, f func(context.Context, *client.Client) error) error {
	return a.WithClientFor(parent, a.Timeout, f)
}

// WithClientFor calls f with a client and a context that expires after limit. It fails after --timeout if no node responds.
func (a *App) WithClientFor(parent context.Context, limit time.Duration, f func(context.Context, *client.Client) error) error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(parent, limit)
	defer cancel()
	c, _, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	err = f(ctx, c)
	noResponse := errors.Is(err, context.DeadlineExceeded) || client.IsUnknown(err) || client.IsUnavailable(err)
	// Check the elapsed time instead of ctx: an attempt with the same timeout may expire just before ctx does.
	if noResponse && parent.Err() == nil && time.Since(begun) >= a.Timeout {
		outage := ""
		if s, err := c.Discover(parent); err == nil { // nodes wait for a leader longer than this command does
			outage = outageOf(&s)
		}
		after := a.Timeout
		if time.Since(begun) >= limit {
			after = limit
		}
		return &timeoutError{after: after, outage: outage, err: err}
	}
	return err
}
