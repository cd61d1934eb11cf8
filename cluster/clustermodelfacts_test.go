package cluster

import (
	"hash/crc32"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// modelFact is something that must have the same value whenever and wherever it is observed. Most of Raft's invariants have
// this form: one leader per term, one vote per server and term, log matching, and state machine safety.
type modelFact struct {
	what        string
	index, term uint64
}

// modelFacts is what the cluster model has observed. Its methods may be called concurrently.
type modelFacts struct {
	run *modelRun

	mu      sync.Mutex // guards the other fields
	values  map[modelFact]any
	seen    uint64   // the last position that a client has seen
	applied raft.Log // the last entry that any node has applied
	// configurations are those by which a leader may have committed that entry: the last applied one before it, and all later ones.
	// A sole voter commits a promotion under the previous configuration, which is safe because every new quorum contains it.
	configurations []*raft.Log
}

func (f *modelFacts) agree(fact modelFact, value any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known, ok := f.values[fact]
	if !ok {
		f.values[fact] = value
	} else if known != value {
		f.run.fail("the %s (index %d, term %d) is both %v and %v", fact.what, fact.index, fact.term, known, value)
	}
}

func (f *modelFacts) see(position uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = max(f.seen, position)
}

func (f *modelFacts) seenPosition() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.seen
}

// noteStored checks the log matching property for an entry that a node stores after one of prevTerm, which is 0 if unknown.
func (f *modelFacts) noteStored(e *raft.Log, prevTerm uint64) {
	f.agree(modelFact{"content of the entry", e.Index, e.Term}, crc32.ChecksumIEEE(e.Data))
	if prevTerm > 0 {
		f.agree(modelFact{"term before the entry", e.Index, e.Term}, prevTerm)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.Type == raft.LogConfiguration && e.Index > f.applied.Index {
		f.configurations = append(f.configurations, e)
	}
}

// noteApplied checks that all nodes apply the same entry at an index.
func (f *modelFacts) noteApplied(e *raft.Log) {
	f.agree(modelFact{what: "term of the applied entry", index: e.Index}, e.Term)
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.Index <= f.applied.Index {
		return
	}
	if previous := f.applied; previous.Type == raft.LogConfiguration {
		f.run.countIf(previous.Index > 1, "changes of servers")
		f.configurations = slices.DeleteFunc(f.configurations, func(c *raft.Log) bool { return c.Index < previous.Index || c.Term < previous.Term })
	}
	f.applied = *e
}

// checkDurable checks that the last applied entry, and thus every acknowledged one, is on the disks of a quorum.
func (f *modelFacts) checkDurable(hasOnDisk func(id string, index, term uint64) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := f.applied
	onQuorum := func(configuration *raft.Log) bool {
		voters, holders := 0, 0
		for _, s := range raft.DecodeConfiguration(configuration.Data).Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			voters++
			if hasOnDisk(string(s.ID), e.Index, e.Term) {
				holders++
			}
		}
		return 2*holders > voters
	}
	if e.Index > 0 && !slices.ContainsFunc(f.configurations, onQuorum) {
		f.run.fail("entry %d/%d was applied, but is not on the disks of a quorum", e.Index, e.Term)
	}
}
