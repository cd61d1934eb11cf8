package nemesis

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
)

// strange returns an error unless the voters are live servers at exactly these addresses.
func strange(members []client.Member, urls []string) error {
	voters := slices.DeleteFunc(slices.Clone(members), func(m client.Member) bool { return m.Role == "non-voter" })
	for _, url := range urls {
		if !slices.ContainsFunc(voters, func(m client.Member) bool { return m.Alive && m.HTTP == url }) {
			return fmt.Errorf("no live voter at %s", url)
		}
	}
	for _, m := range voters {
		if !m.Alive || !slices.Contains(urls, m.HTTP) {
			return fmt.Errorf("unexpected voter %s at %q, alive: %t", cmp.Or(m.Server, m.ID), m.HTTP, m.Alive)
		}
	}
	return nil
}

// whole waits until all nodes are ready and each of them reports no problem, and exactly these nodes as voters,
// except for a standby.
func (w *World) whole(ctx context.Context) error {
	nodes := w.Lab.Nodes()
	if err := w.ready(ctx, time.Minute, nodes...); err != nil {
		return err
	}
	var urls []string
	for _, n := range nodes {
		if !slices.Contains(n.Command().Args, "-standby") {
			urls = append(urls, n.URL())
		}
	}
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Second}
	return w.await(ctx, 30*time.Second, func() error {
		for _, n := range nodes {
			status, err := n.Endpoint().Cluster(ctx, web)
			if err == nil {
				err = strange(status.Members, urls)
			}
			if err == nil && len(status.Problems) > 0 {
				err = fmt.Errorf("problems remain: %v", status.Problems)
			}
			if err != nil {
				return fmt.Errorf("as %s sees the cluster: %w", n.Name(), err)
			}
		}
		return nil
	})
}

// await retries try until it succeeds. It returns a *Find if try still fails after the timeout patience.
func (w *World) await(ctx context.Context, patience time.Duration, try func() error) error {
	ctx, cancel := w.Patience(ctx, patience)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return found("still failing after %s: %v", patience, err)
		}
	}
}
