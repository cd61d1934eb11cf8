package wire

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"

	"cairn/snapshot"
)

// InstallSnapshot first asks the follower to download the snapshot's files. It then sends only the manifest, or streams
// the whole snapshot if the follower cannot download it.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	send := func(args *raft.InstallSnapshotRequest, data io.Reader) error {
		return t.NetworkTransport.InstallSnapshot(id, toInstall+t.at(id, target), args, resp, data)
	}
	source, ok := data.(io.ReadCloser)
	if !ok || t.offer == nil {
		return send(args, data)
	}
	meta, ok := SnapshotMeta(source)
	if !ok {
		return send(args, data)
	}
	manifest, whole, err := snapshot.ReadHead(data)
	if err != nil {
		return err
	}
	addr := target
	if current, ok := t.address(id); ok {
		addr = current
	}
	ready, err := t.offer(id, string(addr), meta.ID, manifest)
	if err != nil {
		return err
	}
	if !ready {
		return send(args, whole)
	}
	prepared, err := snapshot.EncodePrepared(manifest)
	if err != nil {
		return err
	}
	short := *args
	short.Size = int64(len(prepared))
	return send(&short, bytes.NewReader(prepared))
}

// SnapshotMeta returns the metadata of a snapshot reader, unwrapping Raft's wrappers. It returns false if the reader
// has none.
func SnapshotMeta(source io.ReadCloser) (*raft.SnapshotMeta, bool) {
	for {
		switch s := source.(type) {
		case interface{ Meta() *raft.SnapshotMeta }:
			return s.Meta(), true
		case raft.ReadCloserWrapper:
			source = s.WrappedReadCloser()
		default:
			return nil, false
		}
	}
}
