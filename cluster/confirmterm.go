package cluster

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
)

// Step 3 of a linearizable read (readindex.go) needs the terms of a majority. Every call costs processor time on two nodes,
// so a round asks only as many voters as it needs: those that were the quickest before. It asks the others too if one of
// these fails or is late, and once in a while to find out who is the quickest now.
const (
	askAllEvery = time.Second
	// An answer is late after this time, and four times what the last round took that asked all.
	leastPatience = 5 * time.Millisecond
	// A call goes on when its round is over, because a cancelled one loses its connection. So many may wait for one voter.
	callsPerVoter = 4
)

// termCalls is what rounds remember of their calls.
type termCalls struct {
	mu       sync.Mutex
	quickest []raft.ServerID // made the majority when all were asked; under mu, as is the rest
	until    time.Time       // from then on all are asked again
	patience time.Duration
	open     map[raft.ServerID]int // calls without an answer
}

// split returns which of the other voters are asked at once, which only if necessary, and after how long that is.
func (c *termCalls) split(others []raft.Server, needed int) (first, rest []raft.Server, patience time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range others {
		if slices.Contains(c.quickest, s.ID) {
			first = append(first, s)
		} else {
			rest = append(rest, s)
		}
	}
	if len(first) < needed || time.Now().After(c.until) {
		return others, nil, roundTimeout
	}
	return first, rest, c.patience
}

// remember notes the result of a round that has asked all. took is the time since it did so.
func (c *termCalls) remember(quickest []raft.ServerID, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quickest, c.until, c.patience = quickest, time.Now().Add(askAllEvery), leastPatience+4*took
}

// begin reports whether a voter may get another call. Then end must follow.
func (c *termCalls) begin(id raft.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id] == callsPerVoter {
		return false
	}
	if c.open == nil {
		c.open = map[raft.ServerID]int{}
	}
	c.open[id]++
	return true
}

func (c *termCalls) end(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id]--; c.open[id] == 0 {
		delete(c.open, id)
	}
}

// termAnswer is the term of a voter; 0 = it does not answer.
type termAnswer struct {
	id   raft.ServerID
	term uint64
}

// askTerms sends one answer for each voter to the channel, within roundTimeout. The channel must have room for them.
func (n *Node) askTerms(voters []raft.Server, answers chan<- termAnswer) {
	for _, s := range voters {
		if !n.termCalls.begin(s.ID) {
			answers <- termAnswer{id: s.ID}
			continue
		}
		n.running.Go(func() {
			ctx, cancel := context.WithTimeout(n.ending, roundTimeout)
			defer cancel()
			term := n.askVoter(ctx, s).term
			n.termCalls.end(s.ID)
			answers <- termAnswer{s.ID, term}
		})
	}
}

// otherVoters returns the voters except this node, and how many of them make a majority, together with this node if it votes.
func (n *Node) otherVoters() (others []raft.Server, needed int) {
	voters := 0
	for _, s := range membership.Servers(n.raft) {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; string(s.ID) != n.cfg.NodeID {
			others = append(others, s)
		}
	}
	return others, voters/2 + 1 - (voters - len(others))
}

// confirmTerm returns nil when a majority of the voters, including this node, is in the given term
// and no answer has a later one. Every answer is given after the call began.
func (n *Node) confirmTerm(term uint64) error {
	others, needed := n.otherVoters()
	if !n.leads(term) {
		return errDeposed
	}
	if needed == 0 {
		return nil
	}
	first, rest, patience := n.termCalls.split(others, needed)
	answers := make(chan termAnswer, len(others))
	asked := time.Now()
	n.askTerms(first, answers)
	askRest := func() {
		if len(rest) > 0 {
			n.askTerms(rest, answers)
			asked, rest = time.Now(), nil
		}
	}
	late := time.NewTimer(patience)
	defer late.Stop()
	var agree []raft.ServerID
	for left := len(others); len(agree) < needed; {
		if left == 0 {
			return errNoQuorum
		}
		select {
		case a := <-answers:
			left--
			switch {
			case a.term > term:
				return errDeposed
			case a.term == term:
				agree = append(agree, a.id)
			default:
				askRest()
			}
		case <-late.C:
			askRest()
		}
	}
	if len(rest) == 0 {
		n.termCalls.remember(agree, time.Since(asked))
	}
	return nil
}

// ownTerm is the body with which a follower asks for the read index: its term, 8 bytes little-endian, and its id. That is
// its answer for step 3, if it is taken after the readers came. Older leaders ignore it.
func (n *Node) ownTerm() []byte {
	return append(binary.LittleEndian.AppendUint64(nil, n.raft.CurrentTerm()), n.cfg.NodeID...)
}

// confirmedBy reports whether this node and the follower that asks are a majority in the given term, as two of three are. Both
// were in that term after the follower's reads began. So no later leader had been elected by then, and nobody else need be asked.
func (n *Node) confirmedBy(ownTerm []byte, term uint64) bool {
	if len(ownTerm) <= 8 || binary.LittleEndian.Uint64(ownTerm) != term {
		return false
	}
	others, needed := n.otherVoters()
	_, votes := membership.FindServer(others, string(ownTerm[8:]))
	return votes && needed == 1 && n.leads(term)
}
