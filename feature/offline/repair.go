package offline

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// repairName is the temporary directory for downloaded segments. A node removes it at startup.
const repairName = "repair.tmp"

// Peer is a node to copy segments from, such as *client.Files. It responds even without a leader, because the cluster
// may have lost its quorum.
type Peer interface {
	// LocalLog describes the files of the log that this node has.
	LocalLog(ctx context.Context) (api.LogFiles, error)
	snapshot.SegmentSource
}

// RepairOptions are the options of Repair.
type RepairOptions struct {
	FS       vfs.FS
	Dir      string         // the data directory of a node
	From     []Peer         // running nodes of the cluster; if one fails, the next is asked
	Progress func(Progress) // called regularly on the caller's goroutine; may be nil
}

// Repaired is the result of Repair.
type Repaired struct {
	LogID    string   `json:"log_id"`
	Position uint64   `json:"position"` // the log is intact up to here
	Segments []string `json:"segments"` // names of the replaced segments
}

// Repair reads every segment of a node's log up to its savepoint, and copies damaged and missing
// ones from a peer. It verifies each copy, which must have the hash that the peer lists. The copy
// replaces the damaged file when it is durable, so that a crash leaves one of the two. Repair
// changes nothing else. Rebuild repairs a damaged state.
func Repair(ctx context.Context, o RepairOptions) (r Repaired, err error) {
	d, err := datadir.Open(o.FS, o.Dir, datadir.Options{Version: fsm.SupportedVersion})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	images, err := snapshot.OpenImages(o.FS, d.Log(), d.Snapshots())
	if err != nil {
		return r, err
	}
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	o.FS = eventlog.Unpacked(o.FS)
	p := &repair{RepairOptions: o, dir: images.LogDir(), incoming: d.Path("logs", "main", repairName)}
	if r.Position, err = durablePosition(o.FS, d, images); err != nil {
		return r, err
	}
	if r.Position == 0 {
		return r, errors.New("this node has no savepoint yet: there is nothing to repair")
	}
	if err := p.choose(ctx, d.LogID(), r.Position); err != nil {
		return r, err
	}
	if err := snapshot.MakeDir(o.FS, p.incoming, 0o700); err != nil {
		return r, err
	}
	r.LogID = p.files.Log
	r.Segments, err = p.run(ctx, r.Position)
	return r, errors.Join(err, o.FS.RemoveAll(p.incoming))
}

// durablePosition returns the position that the log must reach: that of SAVEPOINT or of the state,
// which may be one savepoint newer.
func durablePosition(fs vfs.FS, d *datadir.Dir, g *snapshot.Images) (uint64, error) {
	_, position, err := savepoint(fs, d, g)
	if err != nil {
		return 0, err
	}
	state, err := fsm.OpenState(fs, g.StateDir())
	if err != nil {
		return position, nil // the state is unreadable, and Rebuild will recreate it at the SAVEPOINT position
	}
	_, saved := state.Savepoint()
	return max(position, saved), state.Close()
}

type repair struct {
	RepairOptions
	dir      string // directory that contains the node's segments
	incoming string
	peers    []Peer       // peers with all events that this node must have
	files    api.LogFiles // segment list of peers[0]
}

// choose selects the peers with all events that this node must have.
func (p *repair) choose(ctx context.Context, logID string, position uint64) error {
	if len(p.From) == 0 {
		return errors.New("no node to copy from is given")
	}
	var errs error
	for _, peer := range p.From {
		files, err := peer.LocalLog(ctx)
		switch {
		case err != nil:
		case logID != "" && files.Log != logID:
			err = fmt.Errorf("a node has log %s, but this node has log %s", files.Log, logID)
		case files.Position < position:
			err = fmt.Errorf("a node is at position %d, but this node needs position %d", files.Position, position)
		default:
			err = checkList(files.Segments)
		}
		if err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		if len(p.peers) == 0 {
			p.files = files
		}
		p.peers = append(p.peers, peer)
	}
	if len(p.peers) == 0 {
		return errs
	}
	return nil
}

// checkList refuses a list with files that are not segments.
func checkList(segments []api.SegmentFile) error {
	for _, s := range segments {
		if s.Name != eventlog.SegmentName(s.Base) {
			return fmt.Errorf("a node lists %q as the segment of position %d", s.Name, s.Base)
		}
	}
	return nil
}

// run checks the whole log, and replaces damaged and missing segments.
func (p *repair) run(ctx context.Context, position uint64) ([]string, error) {
	needed := slices.DeleteFunc(slices.Clone(p.files.Segments), func(s api.SegmentFile) bool { return s.Base > position })
	read, total := int64(0), int64(0)
	for _, s := range needed {
		total += s.Size
	}
	repaired := []string{}
	for _, s := range needed {
		p.Progress(Progress{Stage: "reading segments", Done: uint64(read), Total: uint64(total), Unit: "bytes"})
		read += s.Size
		if err := ctx.Err(); err != nil {
			return repaired, err
		}
		if intact, err := p.isIntact(s, position); err != nil {
			return repaired, err
		} else if intact {
			continue
		}
		if err := p.fetch(ctx, s, position); err != nil {
			return repaired, err
		}
		repaired = append(repaired, s.Name)
	}
	return repaired, p.open(position)
}

// isIntact reports whether the local copy of s is intact up to position, the savepoint. Later data may be missing or
// torn.
func (p *repair) isIntact(s api.SegmentFile, position uint64) (bool, error) {
	path := p.FS.PathJoin(p.dir, s.Name)
	var own eventlog.SegmentInfo
	var err error
	if s.Last >= position {
		_, err = eventlog.PrefixTo(p.FS, path, position)
	} else if own, err = eventlog.VerifySegment(p.FS, path); err == nil && hex.EncodeToString(own.Hash[:]) != s.Hash {
		return false, fmt.Errorf("segment %s is intact here and on the peer, but differs (%x and %s): the two nodes have diverged. It was not changed; find out which one is right",
			s.Name, own.Hash, s.Hash)
	}
	if _, damaged := errors.AsType[*eventlog.CorruptError](err); damaged || errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// fetch downloads, verifies and durably installs a peer's segment. It takes nothing after the savepoint from the copy, because the
// node would not start with events that its Raft log lacks. It keeps the node's own frames there, which the peer may lack.
func (p *repair) fetch(ctx context.Context, s api.SegmentFile, position uint64) error {
	path := p.FS.PathJoin(p.incoming, s.Name)
	d := snapshot.Download{
		FS: p.FS, Path: path, Part: path + ".part", Size: s.Size,
		Open: func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error) {
			peer, done := p.peers[attempt%len(p.peers)], offset
			received := func(n int) {
				p.Progress(Progress{Stage: "fetching " + s.Name, Done: uint64(done), Total: uint64(s.Size), Unit: "bytes"})
				done += int64(n)
			}
			return snapshot.OpenSegment(ctx, peer, snapshot.Segment(s), offset, attempt/len(p.peers), received)
		},
		Verify: func() error { return p.verify(path, s) },
	}
	if err := d.Run(ctx, new(snapshot.Progress)); err != nil {
		return err
	}
	if err := checkSameHistory(p.FS, p.dir, p.incoming, s.Name, position); err != nil {
		return err
	}
	if unsealed := s.Hash == ""; unsealed || s.Last > position {
		copies := []eventlog.Copy{eventlog.CopyOf(p.FS, p.FS.PathJoin(p.dir, s.Name)), eventlog.CopyOf(p.FS, path)}
		path = p.FS.PathJoin(p.incoming, "merged-"+s.Name)
		if err := eventlog.Merge(p.FS, path, position, copies); err != nil {
			return err
		}
	}
	return replaceSegment(p.FS, p.dir, s.Name, path)
}

func (p *repair) verify(path string, s api.SegmentFile) error {
	if s.Hash == "" {
		return eventlog.VerifyPrefix(p.FS, path, s.Size)
	}
	info, err := eventlog.VerifySegment(p.FS, path)
	if err == nil && hex.EncodeToString(info.Hash[:]) != s.Hash {
		err = &eventlog.CorruptError{File: path, Reason: "it does not have the hash that the other node lists"}
	}
	return err
}

// open checks that a node can start with the log.
func (p *repair) open(position uint64) error {
	log, err := eventlog.Open(eventlog.Options{FS: p.FS, Dir: p.dir, Through: position})
	if err != nil {
		return fmt.Errorf("the log is still damaged: %w", err)
	}
	return log.Close()
}
