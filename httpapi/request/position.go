package request

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Position is a log position or stream version sent by a client, with the ID of the log that it refers to.
//
// A number alone is ambiguous after a restore. If log B continues a backup of log A that ends at position 100, then
// "90@A" is the same event in both logs, but "120@A" is not in B, even once B has a position 120.
type Position struct {
	N      uint64
	Log    string // log ID; empty if the client specified none
	Stream string // if set, N is a version of this stream instead of a log position
}

// anyLog lists the routes that ignore the Cairn-Log request header, because they report the current log ID or describe
// the node.
var anyLog = []string{"/v1/cluster", "/healthz", "/readyz", "/metrics", "/v1/openapi.json"}

// readLogHeader parses the Cairn-Log header, the default log ID for all positions in the request. It rejects the
// request unless the ID is that of this log or of an ancestor, because the client would otherwise be relying on a
// different history.
func (x *Exchange) readLogHeader() error {
	values := x.Request.Header["Cairn-Log"]
	if len(values) == 0 || slices.Contains(anyLog, x.Route) {
		return nil
	}
	if len(values) > 1 || values[0] == "" || len(values[0]) > event.MaxID {
		return Problemf(api.CodeInvalidRequest, "Cairn-Log: must be the id of one log")
	}
	x.Log = values[0]
	if x.Log == x.Node.Reads.LogID() {
		return nil
	}
	ctx := x.Within(DefaultTimeout)
	return x.Node.CheckPositions(ctx, Position{Log: x.Log})
}

// CheckPositions returns an error for the first position that belongs to another log and is not valid in this one, so
// that no request waits for it. A position from an ancestor log (such as the source of a restore) is valid up to the
// last position that both logs share.
func (n *Node) CheckPositions(ctx context.Context, positions ...Position) error {
	for _, p := range positions {
		if p.Log == "" || p.Log == n.Reads.LogID() {
			continue
		}
		if err := n.Reads.WaitPosition(ctx, 1); err != nil { // a log has an id once it has an event
			return err
		}
		id := n.Reads.LogID()
		if p.Log == id {
			continue
		}
		ancestors := n.Reads.Ancestors()
		i := slices.IndexFunc(ancestors, func(a event.Ancestor) bool { return a.Log == p.Log })
		if i < 0 {
			return Problemf(api.CodeLogChanged, "%s belongs to log %s; this is log %s, which does not continue that one", p, Clip(p.Log), id).Text("log", id)
		}
		common := ancestors[i].Position
		isShared, err := n.isUpTo(p, common)
		if err != nil {
			return err
		}
		if !isShared {
			return Problemf(api.CodeLogChanged, "%s belongs to log %s; this is log %s, which shares its events only up to position %d", p, Clip(p.Log), id, common).
				Text("log", id).Number("common_position", common)
		}
	}
	return nil
}

// isUpTo reports whether p, a log position or stream version, refers to an event at or before position.
func (n *Node) isUpTo(p Position, position uint64) (bool, error) {
	if p.Stream == "" || p.N == 0 {
		return p.N <= position, nil
	}
	v := n.Reads.View(max(position, 1)).WithDeleted() // 0 would mean the last applied position
	defer v.Close()
	version, err := v.Version(p.Stream)
	return p.N <= version, err
}

func (p Position) String() string {
	switch {
	case p.N == 0:
		return "the request"
	case p.Stream != "":
		return "version " + strconv.FormatUint(p.N, 10) + " of stream " + strconv.Quote(p.Stream)
	}
	return "position " + strconv.FormatUint(p.N, 10)
}

// CheckEnd returns an error if position is beyond the end of the committed log, which means that the client has seen
// events that the cluster does not have. If it returns nil, this node has applied position.
func (n *Node) CheckEnd(ctx context.Context, position uint64) error {
	if position <= n.Applied() {
		return nil
	}
	if err := n.Cluster.ReadIndex(ctx); err != nil {
		return err
	}
	last := n.Applied()
	if position > last {
		return Problemf(api.CodeBeyondEnd, "position %d is beyond the end of the log, which is at %d", position, last).Number("last_position", last)
	}
	return nil
}

// endWait limits how long CheckEndSoon waits to learn whether a position exists, since the node may be far behind.
const endWait = time.Second

// CheckEndSoon is a best-effort CheckEnd: it returns nil if the end of the log cannot be confirmed quickly.
func (n *Node) CheckEndSoon(ctx context.Context, position uint64) error {
	if position <= n.Applied() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(endWait, n.Heartbeat)) // do not delay a subscriber's next heartbeat
	defer cancel()
	var beyond *Problem
	if errors.As(n.CheckEnd(ctx, position), &beyond) {
		return beyond
	}
	return nil
}

// Position parses a parameter of the form `<number>` or `<number>@<log id>`. The log ID defaults to the one in
// at_position (which next-page URLs carry), and then to the Cairn-Log header.
func (p *Params) Position(name string, least uint64) Position {
	if !p.Has(name) {
		return Position{}
	}
	at, ok := ParsePosition(p.Text(name), p.Log)
	if !ok || at.N < least {
		p.Fault(name, "must be a position, "+strconv.FormatUint(least, 10)+" or more, with or without @ and a log id")
		return Position{}
	}
	p.Positions = append(p.Positions, at)
	return at
}

// KnowsStream records that the client has seen stream up to version, so that CheckPositions validates that version too.
func (p *Params) KnowsStream(stream string, version uint64) {
	p.Positions = append(p.Positions, Position{N: version, Log: p.Log, Stream: stream})
}

// ParsePosition parses `<number>` or `<number>@<log id>`. The log ID defaults to log.
func ParsePosition(s, log string) (Position, bool) {
	number, logID, hasLogID := strings.Cut(s, "@")
	n, ok := parseNumber(number)
	invalidLogID := hasLogID && (logID == "" || len(logID) > event.MaxID)
	if !ok || invalidLogID {
		return Position{}, false
	}
	if hasLogID {
		log = logID
	}
	return Position{N: n, Log: log}, true
}

// PathPosition returns the position in the URL path. The path may instead contain a server-generated event ID, which is
// resolved to its position.
func (x *Exchange) PathPosition() (Position, error) {
	text, err := x.PathText("position")
	if err != nil {
		return Position{}, err
	}
	isEventID := len(text) == len(event.NewID()) && strings.Count(text, "-") == 4
	if isEventID {
		n, err := x.Node.positionOf(text)
		if IsNotFound(err) { // the event may be newer than what this node has applied
			if _, err = x.AwaitRead(x.Params()); err == nil {
				n, err = x.Node.positionOf(text)
			}
		}
		return Position{N: n}, x.Node.NotFound(err, "no event has this id, or a client chose it; look up a client-supplied id in its stream")
	}
	at, ok := ParsePosition(text, x.Log)
	if !ok || at.N == 0 {
		return Position{}, Problemf(api.CodeInvalidRequest, "position: must be a position, 1 or more, with or without @ and a log id")
	}
	return at, nil
}

// positionOf looks up the position of a server-generated event ID in local state.
func (n *Node) positionOf(id string) (uint64, error) {
	v := n.Reads.View(0)
	defer v.Close()
	return v.PositionOf(id)
}
