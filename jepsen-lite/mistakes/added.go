package mistakes

// This is the code of the mistakes that take more than a line.

const pretend = `import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// serverSet has the servers that a message did not reach.
type serverSet = sync.Map

// pretend claims that a server has stored entries, and sends them a moment later. If a server lacks
// entries, it really sends them until the server has them.
func (t *raftTransport) pretend(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	send := func(answer *raft.AppendEntriesResponse) error {
		err := t.NetworkTransport.AppendEntries(id, t.at(id, target), args, answer)
		if err == nil && answer.Success {
			t.behind.Delete(id)
		} else {
			t.behind.Store(id, true)
		}
		return err
	}
	if _, behind := t.behind.Load(id); behind {
		return send(resp)
	}
	go func() {
		time.Sleep(300 * time.Millisecond)
		_ = send(&raft.AppendEntriesResponse{}) // send has stored the result
	}()
	*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: args.Entries[len(args.Entries)-1].Index, Success: true}
	return nil
}
`

const neverSynced = `import "github.com/hashicorp/raft-wal/types"

// neverSynced is a file system whose files are written and never fsynced.
type neverSynced struct{ types.VFS }

// Create makes a file.
func (v neverSynced) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := v.VFS.Create(dir, name, size)
	return unsyncedFile{f}, err
}

// OpenWriter opens one.
func (v neverSynced) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.VFS.OpenWriter(dir, name)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ types.WritableFile }

// Sync does nothing.
func (unsyncedFile) Sync() error { return nil }
`

const forgetTail = `import "github.com/hashicorp/raft"

// forgetTail removes the last entries of Raft's log.
func forgetTail(wal raft.LogStore) error {
	first, err := wal.FirstIndex()
	if err != nil {
		return err
	}
	last, err := wal.LastIndex()
	if err != nil || last < first+10 {
		return err
	}
	return wal.DeleteRange(last-4, last)
}
`

const serversAfter = `import (
	"errors"

	"github.com/hashicorp/raft"
)

// HasServersAfter reports whether the log has a change of servers after an index.
func (l *RaftLog) HasServersAfter(index uint64) bool {
	var e raft.Log
	for l.Cache.GetLog(index+1, &e) == nil {
		if e.Type == raft.LogConfiguration {
			return true
		}
		index++
	}
	return false
}

// ExitForServersAfter stops the node if it does.
func (l *RaftLog) ExitForServersAfter(index uint64) {
	if l.HasServersAfter(index) {
		_ = l.stable.Fatal.Fail(errors.New("restart the node, so that it reads its list of servers again"))
	}
}
`

const ownClock = `import "time"

func ownClock() int64 { return time.Now().UnixNano() }
`
