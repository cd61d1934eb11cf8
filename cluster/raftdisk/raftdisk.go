// Package raftdisk keeps Raft's log, term and vote on a vfs.FS, so that tests can cut the power at any write. The models in
// package cluster and the simulation use it, and a real node never does.
//
// The log is the production code, which is raft-wal within package storage. Small JSON files replace the two bbolt databases,
// because bbolt needs the operating system's files. The stores are safe for concurrent use.
package raftdisk

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/snapshot"
)

// Open opens the stores in a directory, whose subdirectory wal must exist. fileBytes is the size of one file of the log. The
// caller closes the log.
func Open(disk vfs.FS, dir string, fileBytes int) (*storage.WAL, raft.StableStore, error) {
	stable := &stableFile{file: File{disk, disk.PathJoin(dir, "stable.db")}, values: map[string][]byte{}}
	if err := stable.file.Load(&stable.values); err != nil {
		return nil, nil, err
	}
	if err := stable.file.Save(stable.values); err != nil {
		return nil, nil, err
	}
	walDir := disk.PathJoin(dir, "wal")
	list := fileList{File{disk, disk.PathJoin(walDir, "wal-meta.db")}}
	wal, err := storage.OpenWAL(walDir, walFS{disk}, list, fileBytes, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, fmt.Errorf("open Raft's log: %w", err)
	}
	return wal, stable, nil
}

// File is a file that holds one value as JSON.
type File struct {
	FS   vfs.FS
	Path string
}

// Load reads the value. Without a file it leaves the value unchanged.
func (f File) Load(value any) error {
	file, err := f.FS.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	content, err := io.ReadAll(file)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return json.Unmarshal(content, value)
}

// Save replaces the value atomically, and returns when it is durable.
func (f File) Save(value any) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return snapshot.ReplaceFile(f.FS, f.Path, content)
}

// stableFile is a raft.StableStore in one file.
type stableFile struct {
	file   File
	mu     sync.Mutex
	values map[string][]byte // guarded by mu
}

func (s *stableFile) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = slices.Clone(value)
	return s.file.Save(s.values)
}

func (s *stableFile) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.values[string(key)]
	if !ok {
		return nil, errors.New("not found") // Raft compares with this text
	}
	return slices.Clone(value), nil
}

func (s *stableFile) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *stableFile) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
