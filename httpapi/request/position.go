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

// Position is a position in a log, or a version of a stream in it.
type Position struct {
	N      uint64
	Log    string // id of the log; "" = the client does not name one
	Stream string // if not "", n is a version of this stream
}

// anyLog are the routes that accept a request whichever log it names. Their responses say which log
// this is, or describe the state of the node.
var anyLog = []string{"/v1/cluster", "/healthz", "/readyz", "/metrics", "/v1/openapi.json"}

// readLogHeader reads the Cairn-Log header. It names the log of all positions in the request that name none
// themselves. If this log is not a continuation of that one, the client knows another history, and
// every request is refused.
func (x *Exchange) readLogHeader() error {
	values := x.Request.Header["Cairn-Log"]
	if len(values) == 0 || slices.Contains(anyLog, x.Route) {
		return nil
	}
	if len(values) > 1 || values[0] == "" || len(values[0]) > event.MaxID {
		return Problemf(api.CodeInvalidRequest, "Cairn-Log: must be the id of one log")
	}
	if x.Log = values[0]; x.Log == x.Node.Reads.LogID() {
		return nil
	}
	ctx := x.Within(DefaultTimeout)
	return x.Node.CheckPositions(ctx, Position{Log: x.Log})
}

// CheckPositions returns an error for the first position that means something else in this log, or
// nothing, so that no request waits for it. If this log continues another one, positions of the other
// log are valid up to the last common position.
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
			return Problemf(api.CodeLogChanged, "%s is of log %s; this is log %s, which does not continue that one", p, Clip(p.Log), id).Text("log", id)
		}
		common := ancestors[i].Position
		here, err := n.isUpTo(p, common)
		if err != nil {
			return err
		}
		if !here {
			return Problemf(api.CodeLogChanged, "%s is of log %s; this is log %s, which has only its events up to position %d", p, Clip(p.Log), id, common).
				Text("log", id).Number("common_position", common)
		}
	}
	return nil
}

// isUpTo reports whether a log position is at or before a position.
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

// CheckEnd returns an error if a position is beyond the end of the log: its client knows events that
// the cluster does not have. If it returns nil, this node has applied the position.
func (n *Node) CheckEnd(ctx context.Context, position uint64) error {
	if position <= n.Applied() {
		return nil
	}
	if err := n.Cluster.ReadIndex(ctx); err != nil {
		return err
	}
	if last := n.Applied(); position > last {
		return Problemf(api.CodeBeyondEnd, "position %d is beyond the end of the log, which is at %d", position, last).Number("last_position", last)
	}
	return nil
}

// endWait is how long a request waits to learn whether a position exists, if it can go on without
// knowing. A node may be far behind.
const endWait = time.Second

// CheckEndSoon is CheckEnd, but returns nil if the answer takes too long.
func (n *Node) CheckEndSoon(ctx context.Context, position uint64) error {
	if position <= n.Applied() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(endWait, n.Heartbeat)) // a subscriber gets heartbeats meanwhile
	defer cancel()
	var beyond *Problem
	if errors.As(n.CheckEnd(ctx, position), &beyond) {
		return beyond
	}
	return nil
}

// Position returns a position, written as `<number>` or `<number>@<log id>`. Without an id it is one of
// the log that at_position names, as in the URL of a next page, or of the one that the request
// names.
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

// KnowsStream notes that the client knows a stream up to a version.
func (p *Params) KnowsStream(stream string, version uint64) {
	p.Positions = append(p.Positions, Position{N: version, Log: p.Log, Stream: stream})
}

// ParsePosition reads a position. It is of the log named log if it does not name another one.
func ParsePosition(s, log string) (Position, bool) {
	number, named, marked := strings.Cut(s, "@")
	n, ok := parseNumber(number)
	if !ok || marked && (named == "" || len(named) > event.MaxID) {
		return Position{}, false
	}
	if marked {
		log = named
	}
	return Position{N: n, Log: log}, true
}

// PathPosition returns the position in the path, or that of the event whose id is there, if a server created the id.
func (x *Exchange) PathPosition() (Position, error) {
	text, err := x.PathText("position")
	if err != nil {
		return Position{}, err
	}
	if len(text) == len(event.NewID()) && strings.Count(text, "-") == 4 {
		n, err := x.Node.positionOf(text)
		if IsNotFound(err) { // the event may be newer than what this node has applied
			if _, err = x.AwaitRead(x.Params()); err == nil {
				n, err = x.Node.positionOf(text)
			}
		}
		return Position{N: n}, x.Node.NotFound(err, "no event has this id, or a client chose it: then it is found in its stream")
	}
	at, ok := ParsePosition(text, x.Log)
	if !ok || at.N == 0 {
		return Position{}, Problemf(api.CodeInvalidRequest, "position: must be a position, 1 or more, with or without @ and a log id")
	}
	return at, nil
}

// positionOf returns the position of the event with an id that a server created, as far as this node knows.
func (n *Node) positionOf(id string) (uint64, error) {
	v := n.Reads.View(0)
	defer v.Close()
	return v.PositionOf(id)
}
