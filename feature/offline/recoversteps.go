package offline

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/internal/jsonsum"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// AddressFile, in the raft directory, holds an AddressBook as JSON with a checksum.
const AddressFile = "addresses.json"

// AddressBook lets a node that cannot start find its cluster.
type AddressBook struct {
	Node  string            `json:"node"`
	Log   string            `json:"log"`
	Peers map[string]string `json:"peers"` // Raft addresses by server ID
}

// addressBook returns the node's address book, which is empty if it cannot be read.
func (r *Recovery) addressBook() (book AddressBook) {
	f, err := r.o.FS.Open(r.dir.Path("raft", AddressFile))
	if err != nil {
		return book
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil || json.Unmarshal(jsonsum.Check(b), &book) != nil {
		return AddressBook{}
	}
	return book
}

// readMembers finds the latest Raft configuration, and the highest term and index in any file.
func (r *Recovery) readMembers() {
	s, book := r.salvage, r.addressBook()
	r.term = max(s.raft.Term, s.raft.Acknowledged.Term, s.found.Meta.Term)
	r.last = max(s.raft.Acknowledged.Index, s.applied())
	for _, l := range s.raft.Entries {
		r.term, r.last = max(r.term, l.Term), max(r.last, l.Index)
	}
	members := s.members()
	configured := len(members) > 0
	if book.Node == "" && len(members) == 1 { // a node without peers has no address book
		book.Node = nodeid.Of(string(members[0].ID))
	}
	server := cmp.Or(r.dir.Server(), nodeid.NewServer(book.Node))
	r.NodeID = nodeid.Of(server)
	if s.raft.LogDamaged || !configured { // the latest configuration may be lost
		for _, id := range slices.Sorted(maps.Keys(book.Peers)) {
			if !slices.ContainsFunc(members, func(m raft.Server) bool { return string(m.ID) == id }) {
				members = append(members, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(book.Peers[id])})
			}
		}
	}
	// The node sets its real address when it starts.
	r.own = raft.Server{ID: raft.ServerID(server), Address: raft.ServerAddress(r.NodeID + ".invalid:0")}
	for _, m := range members {
		if m.ID == r.own.ID {
			r.own.Address, r.NonVoter = m.Address, m.Suffrage != raft.Voter
		} else {
			r.Others = append(r.Others, m)
		}
	}
	// An empty address book proves nothing, because release 0.7 lists only the peers that were alive since its start.
	r.PeersUnknown = !configured && len(r.Others) == 0
}

// stage creates the image for the staged copy.
func (r *Recovery) stage(context.Context) (err error) {
	if r.current, r.store, err = snapshot.OpenDamaged(r.o.FS, r.salvage.found, r.dir.Snapshots()); err != nil {
		return err
	}
	image, err := r.current.Stage()
	if err != nil {
		return fmt.Errorf("%w; if the disk cannot be written, recover a copy of the directory", err)
	}
	r.staged = r.current.Staged(image)
	return nil
}

// build fills the staged copy with the salvaged log. That includes the entries that the node did not know to be committed,
// because they may have been acknowledged.
func (r *Recovery) build(ctx context.Context) (err error) {
	if r.Extent, err = r.salvage.build(ctx, r.o.FS, r.staged); err != nil {
		return err
	}
	if err := snapshot.SyncTree(r.o.FS, r.staged.LogDir()); err != nil { // linked segments may be newer than the savepoint
		return err
	}
	if err := r.openMachine(); err != nil {
		return err
	}
	r.LogID = r.machine.LogID()
	r.term, r.last = max(r.term, r.Term), max(r.last, r.Index)
	err = r.findLast()
	r.NodeTime = r.LastTime
	return err
}

// checkAlone returns an *AloneError if the node has no peers and can continue its log, except with EvenAlone.
func (r *Recovery) checkAlone(context.Context) error {
	damaged := r.salvage.damaged || r.salvage.raft.LogDamaged || r.Incomplete()
	if len(r.Others) > 0 || r.PeersUnknown || damaged {
		return r.checkSpace()
	}
	// Rewriting the term replaces a damaged stable store. That may lose a vote, which is safe without peers.
	if err := errors.Join(r.o.Raft.SetTerm(r.term), r.dropWatermark()); err != nil {
		return err
	}
	// node.json may have been restored from a copy that an earlier release did not update when it recovered the node.
	if r.dir.LogID() != r.LogID {
		if err := errors.Join(r.dir.ForgetLogID(), r.dir.SetLogID(r.LogID)); err != nil {
			return err
		}
	}
	r.Alone = &AloneError{r.NodeID, r.LogID}
	if r.o.EvenAlone {
		return nil
	}
	return r.Alone
}

// dropWatermark deletes the record of the Raft entries and the vote that the node acknowledged.
func (r *Recovery) dropWatermark() (err error) {
	for _, path := range storage.MarkFiles(r.dir.Path("raft", storage.AcknowledgedFile)) {
		err = errors.Join(err, snapshot.RemoveDurably(r.o.FS, path))
	}
	return err
}

// openMachine opens a state machine on the staged copy.
func (r *Recovery) openMachine() (err error) {
	r.machine, err = openMachine(r.o.FS, r.staged)
	return err
}

// findLast records the position and time of the last event. It rejects a node that has no events or was removed from
// the cluster.
func (r *Recovery) findLast() error {
	_, r.Position = r.machine.Applied()
	switch {
	case r.Position == 0 && r.Incomplete():
		last := r.LastEntry()
		return fmt.Errorf("nothing was changed, because the beginning of the log is lost (last Raft entry: term %d, index %d): "+
			"put intact copies in place of the segments that 'cairn check' names; otherwise recover another node or restore a backup, "+
			"and save this node's readable events with 'cairn export --data'", last.Term, last.Index)
	case r.Position == 0:
		return errors.New("this node has no events: there is nothing to recover")
	case r.machine.Removed(r.dir.Server()):
		return fmt.Errorf("node %s was removed from the cluster permanently; its events can still be saved: "+
			"'cairn backup DIRECTORY --data DIR', then 'cairn restore DIRECTORY --data NEWDIR --id %[1]s'", r.NodeID)
	}
	v := r.machine.View(0)
	defer v.Close()
	e, err := v.Event(r.Position)
	r.LastTime = event.FormatTime(e.Time)
	return err
}

// copies reports whether the segments must be rewritten with the new log ID, because releases of this cluster version
// require the same ID in all segments.
func (r *Recovery) copies() bool { return r.machine.ClusterVersion() < event.ClusterVersionRecovery }

// checkSpace checks that there is disk space to rewrite the segments, if that is required.
func (r *Recovery) checkSpace() error {
	if !r.copies() {
		return nil
	}
	files, err := r.machine.Storage().LogFiles()
	needed := files.ActiveSize
	for _, s := range files.Sealed {
		needed += s.Size
	}
	return errors.Join(err, snapshot.CheckSpace(r.o.FS, r.staged.LogDir(), needed))
}

// relabel replaces each sealed segment by a copy with the new log's id.
func (r *Recovery) relabel(ctx context.Context, logID string) error {
	fs, dir := r.o.FS, r.staged.LogDir()
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: dir, Through: r.Position + 1})
	if err != nil {
		return err
	}
	sealed := log.Sealed(r.Position + 1)
	if err := log.Close(); err != nil {
		return err
	}
	for _, s := range sealed {
		if err := ctx.Err(); err != nil {
			return err
		}
		path := fs.PathJoin(dir, s.Name)
		if err := eventlog.Relabel(fs, path, path+".tmp", eventlog.LogID(uuid.MustParse(logID))); err != nil {
			return err
		}
		if err := fs.Rename(path+".tmp", path); err != nil {
			return fmt.Errorf("put %s in place: %w", s.Name, err)
		}
		r.o.Progress(Progress{Stage: "copying segments", Done: s.Last, Total: r.Position, Unit: "events"})
	}
	return nil
}
