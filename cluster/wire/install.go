package wire

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"

	"cairn/snapshot"
)

// InstallSnapshot offers a snapshot to a follower, and then sends it.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	addr := target
	if current, ok := t.address(id); ok {
		addr = current
	}
	args, data, err := OfferSnapshot(t.offer, id, addr, args, data)
	if err != nil {
		return err
	}
	return t.NetworkTransport.InstallSnapshot(id, toInstall+t.at(id, target), args, resp, data)
}

// OfferSnapshot asks a follower to download a snapshot's files, through Options.Offer. It returns the request and the stream
// that the transport must then send: only the manifest, or the whole snapshot if the follower cannot download it.
func OfferSnapshot(
	offer func(id raft.ServerID, addr, snapshot string, manifest []byte) (ready bool, err error),
	id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, data io.Reader,
) (*raft.InstallSnapshotRequest, io.Reader, error) {
	source, ok := data.(io.ReadCloser)
	if !ok || offer == nil {
		return args, data, nil
	}
	meta, ok := SnapshotMeta(source)
	if !ok {
		return args, data, nil
	}
	manifest, whole, err := snapshot.ReadHead(data)
	if err != nil {
		return nil, nil, err
	}
	ready, err := offer(id, string(addr), meta.ID, manifest)
	if err != nil {
		return nil, nil, err
	}
	if !ready {
		return args, whole, nil
	}
	prepared, err := snapshot.EncodePrepared(manifest)
	if err != nil {
		return nil, nil, err
	}
	short := *args
	short.Size = int64(len(prepared))
	return &short, bytes.NewReader(prepared), nil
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
