package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// The audits compare two clusters: the subject, which gets the releases, and the reference. A release changes only how
// events are represented, so both must produce the same business results.

// audit exercises every rule after a release.
func (s *script) audit(ctx context.Context) {
	s.append(ctx, s.prefix+"account-frozen", bank.Withdrawn, 1)
	s.append(ctx, s.prefix+"account-poor", bank.Withdrawn, 6)
	s.append(ctx, s.prefix+"account-2", bank.Scanned, 2)
	s.refund(ctx, s.prefix+"account-1")
	s.compareRows(ctx, "accounts", "freezes", "totals", "ledger")
	s.do(ctx, app.Command{Op: app.Read, Stream: s.prefix + "account-2"})
	s.do(ctx, app.Command{Op: app.Read, Stream: s.prefix + "ledger-1"})
	s.do(ctx, app.Command{Op: app.List})
}

// finish waits for all background work, and compares its results.
func (s *script) finish(ctx context.Context) {
	s.closeOrders(ctx, len(s.orders))
	s.compare("rewards of the consumer group", func(c *cluster) (string, error) { return s.rewarded(ctx, c.client) })
	s.awaitTimers(ctx)
	rows, err := s.rows(ctx, s.reference.client, bank.Projections...)
	s.must("read the reference", err)
	s.compareNodes(ctx, "final rows", rows)
	s.compareSQL(ctx)
	s.requireCatalog(ctx, "the definitions have changed without a successful release", s.definitions)
}

// rows describes the rows of some projections, with all amounts in euros.
func (s *script) rows(ctx context.Context, c *client.Client, projections ...string) (string, error) {
	var lines []string
	for _, name := range projections {
		for row, err := range c.Rows(ctx, s.prefix+name, client.RowsOptions{}) {
			if err != nil {
				return "", err
			}
			var state map[string]any
			if err := json.Unmarshal(row.State, &state); err != nil {
				return "", err
			}
			if balance, ok := state["balance"].(float64); ok && name == "ledger" && c != s.reference.client {
				ledger, err := s.activeProjection(ctx, name)
				if err != nil {
					return "", err
				}
				state["balance"] = balance / float64(s.definitions.LedgerScale(ledger.Schemas))
			}
			if row.Failed != nil {
				state["stopped"] = row.Failed.Reason
			}
			lines = append(lines, fmt.Sprint(strings.TrimPrefix(row.Key, s.prefix), " ", state))
		}
	}
	return strings.Join(lines, ", "), nil
}

func (s *script) compareRows(ctx context.Context, projections ...string) {
	for _, name := range projections {
		s.compare("rows of "+name, func(c *cluster) (string, error) { return s.rows(ctx, c.client, name) })
	}
}

// compareNodes requires the given rows on each node of the subject.
func (s *script) compareNodes(ctx context.Context, what, want string) {
	for _, node := range s.subject.nodes {
		c, err := client.New(client.Config{Nodes: []string{node.HTTP}, Fixed: true, RetryFor: patience})
		if err != nil {
			s.must(what, err)
			return
		}
		got, err := s.rows(ctx, c, bank.Projections...)
		c.Close()
		s.must(what, err)
		if got != want {
			s.failf("%s on %s\n    got  %s\n    want %s", what, node.ID, got, want)
		}
	}
}

// rewarded returns what the handlers of the consumer group have seen, once they have answered every withdrawal.
func (s *script) rewarded(ctx context.Context, c *client.Client) (string, error) {
	stream := s.prefix + "rewards"
	err := await(ctx, "the consumer group", func() (bool, error) {
		version, err := c.Head(ctx, stream)
		return version >= s.rewards, err
	})
	if err != nil {
		return "", err
	}
	var texts []string
	for e, err := range c.AllOfStream(ctx, stream, client.ReadOptions{}) {
		if err != nil {
			return "", err
		}
		texts = append(texts, string(e.Data))
	}
	slices.Sort(texts)
	return strings.Join(texts, " "), nil
}

func (s *script) awaitTimers(ctx context.Context) {
	for _, id := range s.timers {
		s.compare("timer "+id, func(c *cluster) (string, error) {
			var timer client.Timer
			err := await(ctx, "the timer", func() (_ bool, err error) {
				timer, err = c.client.Timer(ctx, id)
				return timer.State != api.TimerWaiting, err
			})
			if strings.Contains(timer.Reason, bank.FeeTooHigh) {
				timer.Reason = bank.FeeTooHigh // the rest quotes the guard's expression
			}
			return timer.State + " " + timer.Reason, err
		})
	}
	s.timers = nil
}

// compareSQL runs a report of the original application, and counts events by the latest names of their types.
func (s *script) compareSQL(ctx context.Context) {
	s.compare("SQL", func(c *cluster) (string, error) {
		columns := []string{fmt.Sprintf("(select sum(balance) from %saccounts) as balances", s.prefix)}
		for _, kind := range []bank.Kind{bank.Deposited, bank.Withdrawn, bank.Refunded} {
			name := s.prefix + string(kind)
			columns = append(columns, fmt.Sprintf("(select sum(data->>'amount') from events where type = '%s') as sum%s", name, kind))
			if c == s.subject {
				name = s.definitions.Form(kind).Type
			}
			columns = append(columns, fmt.Sprintf("(select count(*) from events where type = '%s') as count%s", name, kind))
		}
		c.mu.Lock() // the CLI does not wait for a single node to restart
		defer c.mu.Unlock()
		out, err := c.cli(ctx, s.evidence, "sql", "-o", "csv", "--timeout", "1m", "--category", s.prefix+"account", "select "+strings.Join(columns, ", "))
		return strings.Join(strings.Fields(out), " "), err
	})
}
