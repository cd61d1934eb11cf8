package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

func TestStart_NeedsExpectOrJoin(t *testing.T) {
	cfg := Config{Members: Members{NodeID: "node"}, Stores: new(newMemDisk()), OnFatal: func(err error) { t.Error(err) }}
	cfg.Raft.Bind, cfg.Gossip.Bind = "127.0.0.1:0", "127.0.0.1:0"
	_, err := Start(t.Context(), cfg, newMachine(), newSnapshots())
	if start := (*storage.StartError)(nil); !errors.As(err, &start) {
		t.Error("an empty node that is to form and to join nothing would wait for ever")
	}
}

// A node with only some of its Raft files refuses to start, instead of recreating the missing ones.
func TestStart_MissingParts(t *testing.T) {
	dir := t.TempDir()
	c := &testCluster{t: t, dir: dir, nodes: make([]*Node, 1), machines: []*memMachine{newMachine()},
		snaps: []storage.Snapshots{newSnapshots()}, fatals: []chan error{make(chan error, 1)},
		book: &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}}}
	c.start(0)
	c.form()
	c.propose(0, "x")
	c.stop(0)
	cfg := c.config(0)
	start := func() error {
		n, err := Start(context.Background(), cfg, newMachine(), newSnapshots())
		if err == nil {
			_ = n.Close(context.Background())
		}
		return err
	}
	var refused *storage.StartError
	move := func(path string, try func()) {
		t.Helper()
		if err := os.Rename(path, path+".away"); err != nil {
			t.Fatal(err)
		}
		try()
		_ = os.RemoveAll(path)
		if err := os.Rename(path+".away", path); err != nil {
			t.Fatal(err)
		}
	}
	move(cfg.StableDB, func() {
		if err := start(); !errors.As(err, &refused) || !strings.Contains(err.Error(), "stable.db is missing") {
			t.Errorf("without the stable store: %v", err)
		}
		if err := os.WriteFile(cfg.StableDB, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := start(); !errors.As(err, &refused) {
			t.Errorf("with an empty stable store: %v", err)
		}
	})
	move(cfg.WAL, func() {
		if err := start(); !errors.As(err, &refused) || !strings.Contains(err.Error(), "wal is missing") {
			t.Errorf("without the log: %v", err)
		}
	})
	db, err := raftboltdb.NewBoltStore(cfg.StableDB)
	if err != nil {
		t.Fatal(err)
	}
	// This must not be a StartError, which would mean that retrying is pointless.
	if err := start(); err == nil || errors.As(err, new(*storage.StartError)) || !strings.Contains(err.Error(), "another process") {
		t.Errorf("while another process has the stable store: %v", err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := start(); err != nil {
		t.Errorf("with everything in place: %v", err)
	}
}

// A node that is started again continues with its log.
func TestStart_Restart(t *testing.T) {
	c := newTCPCluster(t, 1, nil)
	for i := range 20 {
		c.propose(0, fmt.Sprint(i))
	}
	for range 2 {
		c.stop(0)
		c.machines[0] = newMachine()
		c.start(0)
		if err := c.nodes[0].ReadIndex(context.Background()); err != nil {
			t.Fatal(err)
		}
		if got := c.machines[0].events(); len(got) != 20 {
			t.Errorf("after a restart the log has %d events", len(got))
		}
		if got := c.machines[0].births; got != 1 {
			t.Errorf("the log was born %d times", got)
		}
	}
}

func TestConfig_ReportsAllErrors(t *testing.T) {
	cfg := Config{Members: Members{Raft: wire.Endpoint{Bind: "0.0.0.0:1"}, Gossip: wire.Endpoint{Bind: "x"}, Expect: 10}, HeartbeatTimeout: 1, TrailingBytes: -1}
	cfg = cfg.withDefaults()
	err := cfg.Validate()
	if err == nil {
		t.Fatal("accepted")
	}
	for _, want := range []string{
		"node id", "paths", "OnFatal", "1 to 9 nodes", "all interfaces", `gossip address "x"`, "heartbeat timeout", "negative",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in: %v", want, err)
		}
	}
	good := Config{
		Members: Members{
			NodeID: "n",
			Raft:   wire.Endpoint{Bind: "127.0.0.1:7001"},
			Gossip: wire.Endpoint{Bind: ":7002", Advertise: "host:7002"},
		},
		StableDB: filepath.Join("x", "s"),
		WAL:      "w",
		OnFatal:  func(error) {},
	}
	good = good.withDefaults()
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
}
