package main

import (
	"fmt"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// logPosition is a position with an optional log ID, which defaults to the cluster's current log. As a flag it has the
// syntax of the HTTP API: POSITION@LOG or POSITION.
type logPosition struct {
	position uint64
	log      string
}

func parsePosition(s string) (logPosition, error) {
	position, log, err := words.ParsePosition(s)
	return logPosition{position, log}, err
}

// parsePositions parses a list of positions, each of which must be at least 1.
func parsePositions(args []string) (all []logPosition, err error) {
	for _, arg := range args {
		at, err := parsePosition(arg)
		if err != nil || at.position == 0 {
			return nil, fmt.Errorf("a position is a whole number from 1, with or without @ and the id of its log, not %q", arg)
		}
		all = append(all, at)
	}
	return all, nil
}

// within returns an error if p refers to another log and lies outside the history that the cluster's log shares with
// it.
func (p logPosition) within(c *client.Cluster) error {
	if p.log == "" || p.log == c.Log {
		return nil
	}
	is := event.History{Log: c.Log, Ancestors: c.Ancestors}
	common := is.Common(event.History{Log: p.log})
	if common == 0 {
		return fmt.Errorf("this is log %s, which does not continue log %s", c.Log, p.log)
	}
	if p.position > common {
		return fmt.Errorf("this is log %s, which has the events of log %s up to position %d", c.Log, p.log, common)
	}
	return nil
}

func (p logPosition) String() string { return words.Position(p.position, p.log) }

// Set and Type make logPosition a flag's value.
func (p *logPosition) Set(s string) (err error) {
	*p, err = parsePosition(s)
	return err
}

func (*logPosition) Type() string { return "position" }
