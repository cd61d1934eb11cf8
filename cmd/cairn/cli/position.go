package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cairn/client"
	"cairn/event"
)

// Position is a position with an optional log ID, which defaults to the cluster's current log. As a flag it has the
// syntax of the HTTP API: POSITION@LOG or POSITION.
type Position struct {
	Position uint64
	Log      string
}

// ParsePosition parses POSITION or POSITION@LOG.
func ParsePosition(s string) (Position, error) {
	number, log, named := strings.Cut(s, "@")
	position, err := strconv.ParseUint(number, 10, 64)
	if err != nil || named && log == "" {
		return Position{}, errors.New("must be a position such as 812, or 812@LOG with the id of its log")
	}
	return Position{position, log}, nil
}

// ParsePositions parses a list of positions, each of which must be at least 1.
func ParsePositions(args []string) (all []Position, err error) {
	for _, arg := range args {
		at, err := ParsePosition(arg)
		if err != nil || at.Position == 0 {
			return nil, fmt.Errorf("a position is a whole number from 1, with or without @ and the id of its log, not %q", arg)
		}
		all = append(all, at)
	}
	return all, nil
}

// CheckWithin returns an error if p refers to another log and lies outside the history that the cluster's log shares with
// it.
func (p Position) CheckWithin(c *client.Cluster) error {
	if p.Log == "" || p.Log == c.Log {
		return nil
	}
	history := event.History{Log: c.Log, Ancestors: c.Ancestors}
	common := history.Common(event.History{Log: p.Log})
	if common == 0 {
		return fmt.Errorf("this is log %s, which does not continue log %s", c.Log, p.Log)
	}
	if p.Position > common {
		return fmt.Errorf("this is log %s, which has the events of log %s up to position %d", c.Log, p.Log, common)
	}
	return nil
}

func (p Position) String() string {
	if p.Log == "" {
		return strconv.FormatUint(p.Position, 10)
	}
	return strconv.FormatUint(p.Position, 10) + "@" + p.Log
}

// Set and Type make Position a flag's value.
func (p *Position) Set(s string) (err error) {
	*p, err = ParsePosition(s)
	return err
}

func (*Position) Type() string { return "position" }
