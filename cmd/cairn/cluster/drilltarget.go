package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/jepsen-lite/drill"
)

// drillOptions resolves the addresses and token for a drill. If it creates a token, release revokes it.
func drillOptions(ctx context.Context, a *cli.App, f drillFlags) (o drill.Options, release func(), err error) {
	c, status, err := a.Connect(ctx)
	if err != nil {
		return o, nil, err
	}
	target := a.Resolved
	o = drill.Options{Client: target.WithTLS(client.Config{Nodes: target.Nodes, Token: target.Token, Fixed: a.Pin}), Rate: float64(f.rate)}
	o.Say = func(at time.Duration, sentence string) {
		fmt.Fprintf(a.Stderr, "%6s  %s\n", drill.Clock(at.Seconds()), words.Printable(sentence))
	}
	o.Addresses = drillAddresses(ctx, a, o.Client, status)
	if len(o.Addresses) == 0 {
		c.Close()
		return o, nil, errors.New("the drill needs a reachable http:// or https:// address")
	}
	if !target.Explicit { // the other default addresses may belong to another cluster
		o.Client.Nodes = o.Addresses
	}

	token, err := drillToken(ctx, c, f.length)
	if err != nil || token.Secret == "" {
		c.Close()
		return o, func() {}, err
	}
	o.Client.Token = token.Secret
	fmt.Fprintf(a.Stderr, "The drill created the token %s, which is restricted to its own streams.\n", token.Name)
	return o, func() {
		defer c.Close()
		if err := c.RevokeToken(context.WithoutCancel(ctx), token.Name); err != nil {
			fmt.Fprintf(a.Stderr, "cairn: the token %s could not be revoked, but will expire: %s\n", token.Name, words.OneLine(cli.Explain(err)))
		}
	}, nil
}

// drillAddresses returns the addresses that the user specified, plus those of reachable members.
func drillAddresses(ctx context.Context, a *cli.App, config client.Config, status client.Cluster) (addresses []string) {
	add := func(address string, isExplicit bool) {
		if address == "" || strings.HasPrefix(address, "unix:") {
			return
		}
		address = strings.TrimRight(address, "/")
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		// As in the client library, a token configured for https:// addresses is never sent without TLS.
		allowsPlain := slices.ContainsFunc(config.Nodes, func(n string) bool { return !strings.HasPrefix(n, "https://") })
		isDowngrade := strings.HasPrefix(address, "http://") && !allowsPlain
		if slices.Contains(addresses, address) {
			return
		}
		if isExplicit || !isDowngrade && responds(ctx, config, address, status.Log) {
			addresses = append(addresses, address)
		}
	}

	if a.Resolved.Explicit || config.Fixed {
		for _, address := range config.Nodes {
			add(address, a.Resolved.Explicit)
		}
	}
	if !config.Fixed {
		for _, m := range status.Members {
			add(m.HTTP, false /* isExplicit */)
		}
	}
	return addresses
}

// responds reports whether a node with the given log ID responds at address.
func responds(ctx context.Context, config client.Config, address, log string) bool {
	config.Nodes = []string{address}
	config.Fixed = true
	c, err := client.New(config)
	if err != nil {
		return false
	}
	defer c.Close()
	s, err := c.Discover(ctx)
	return err == nil && log != "" && s.Log == log
}

// drillToken creates a token restricted to drill streams if the caller is an admin. Otherwise it returns a zero token,
// with an error if the caller lacks permissions for those streams.
func drillToken(ctx context.Context, c *client.Client, length time.Duration) (client.Token, error) {
	who, err := c.WhoAmI(ctx)
	if err != nil || !who.Required {
		return client.Token{}, err
	}
	streams := []string{drill.Category + "-*"}
	if !who.Admin {
		allows := func(patterns []string) bool {
			return slices.ContainsFunc(patterns, func(p string) bool {
				prefix, isPrefix := strings.CutSuffix(p, "*")
				return isPrefix && strings.HasPrefix(drill.Category+"-", prefix)
			})
		}
		if !allows(who.Append) || !allows(who.Read) || !allows(who.Delete) {
			err = fmt.Errorf("your token lacks a permission for the drill; an admin can create a suitable one: cairn token create drill --append '%[1]s' --read '%[1]s' --delete '%[1]s'", streams[0])
		}
		return client.Token{}, err
	}
	return c.CreateToken(ctx, client.Token{
		Name: "drill-" + strings.ToLower(rand.Text()[:8]), Expires: time.Now().Add(length + time.Hour),
		Rights: event.Rights{Append: streams, Read: streams, Delete: streams},
	})
}
