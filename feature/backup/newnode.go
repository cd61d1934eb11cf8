package backup

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/fsm"
	"cairn/internal/nodeid"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// firstTerm is the first Raft term of a new node.
const firstTerm = 1

// create creates the data directory of a single-node cluster. fill writes the log, the state and a savepoint, and
// returns the savepoint's Raft index. The data is moved into place only on success. Leftovers of an earlier attempt are
// removed, except for the downloads in o.copied, which are also kept after an *InterruptedError.
func (o *RestoreOptions) create(ctx context.Context, fill func(*datadir.Dir, *snapshot.Images) (index uint64, err error)) (node string, err error) {
	if o.Data, err = datadir.Canonical(o.FS, o.Data); err != nil {
		return "", err
	}
	site, err := datadir.Reserve(o.FS, o.Data, func(wal string) bool {
		last, err := storage.LastCommand(o.FS, wal)
		return last != nil || err != nil
	})
	if err != nil {
		return "", err
	}
	o.copied = site.Copied()
	made := site.Lock()
	if site.Made {
		made = o.Data
	}
	err = errors.Join(ctx.Err(), o.Own(made)) // set the owner now, because this path remains if the process is killed
	if err == nil {
		node, err = o.build(site.Staged(), fill)
	}
	if err == nil {
		err = o.Own(site.Staged())
	}
	if err == nil {
		err = site.Place()
	}
	if errors.As(err, new(*InterruptedError)) {
		return "", errors.Join(err, site.Pause())
	}
	if err != nil {
		return "", errors.Join(err, site.Abandon())
	}
	_ = site.Close() // failing to release the lock does not affect the data
	return node, nil
}

// build writes a node's data into dir. It writes the Raft term last, so that a node refuses to start from an incomplete
// directory.
func (o *RestoreOptions) build(dir string, fill func(*datadir.Dir, *snapshot.Images) (uint64, error)) (node string, err error) {
	d, err := datadir.Open(o.FS, dir, datadir.Options{ID: o.NodeID, Version: fsm.SupportedVersion, Build: o.Build})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	images, err := snapshot.OpenImages(o.FS, d.Log(), d.Snapshots())
	if err != nil {
		return "", err
	}
	index, err := fill(d, images)
	if err == nil {
		err = o.snapshot(d, images, index)
	}
	if err == nil {
		err = o.SetTerm(d.StableDB(), firstTerm)
	}
	return nodeid.Of(d.Server()), err
}

// snapshot creates the Raft snapshot from which the node starts, with the node as the only member.
func (o *RestoreOptions) snapshot(d *datadir.Dir, images *snapshot.Images, index uint64) error {
	store, err := snapshot.NewStore(snapshot.StoreOptions{
		FS: o.FS, Dir: d.Snapshots(), Images: images,
		VerifySegment: func(string) (string, error) { return "", errors.New("nothing is installed here") },
	})
	if err != nil {
		return err
	}
	draft, err := fsm.Describe(o.FS, images)
	if err != nil {
		return err
	}
	encoded, err := snapshot.EncodeLocal(draft)
	if err != nil {
		return err
	}
	members := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(d.Server()), Address: raft.ServerAddress(o.Raft),
	}}}
	sink, err := store.Create(raft.SnapshotVersionMax, index, firstTerm, members, index, nil)
	if err != nil {
		return err
	}
	if _, err := sink.Write(encoded); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
