package node_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

func TestRepair_FindsPeersThroughJoin(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	logID := v.Machine().LogID()
	noError(t, v.Parts().Dir.NoteBeside())
	v.Stop()
	o := v.Options
	// A rejoin leaves the files to the caller of Start, so the cases can share one directory.
	startWithout := func(ctx context.Context, names ...string) error {
		for _, name := range names {
			path, aside := filepath.Join(o.Dir, name), filepath.Join(t.TempDir(), "aside")
			noError(t, os.Rename(path, aside))
			defer func() { noError(t, os.Rename(aside, path)) }()
		}
		_, err := node.Start(ctx, o)
		return err
	}
	outdated := `{"node":"victim","log":"` + logID + `","peers":{"` + v.peers[0].Server() + `":"` + testnode.FreeAddress(t) + `"}}`
	noError(t, os.WriteFile(filepath.Join(o.Dir, "raft", "addresses.json"), []byte(outdated), 0o600))
	for source, lost := range map[string][]string{
		"node.json":        {"raft", "logs", "../data.log-id"},
		"a segment":        {"raft", "node.json", "../data.log-id"},
		"an outdated book": {"logs", "node.json", "raft/node.json.copy", "../data.log-id"},
		"data.log-id":      {"raft/addresses.json", "logs", "node.json", "raft/node.json.copy"},
	} {
		err := startWithout(t.Context(), lost...)
		if rejoin, ok := errors.AsType[*node.RejoinError](err); !ok || rejoin.Node != "victim" {
			t.Errorf("with the log ID only in %s: got %v, want a rejoin", source, err)
		}
	}
	if err := startWithout(t.Context(), "raft/addresses.json", "logs", "node.json", "raft/node.json.copy", "../data.log-id"); err == nil || !strings.Contains(err.Error(), "no intact file") {
		t.Errorf("without a log ID: got %v, want a refusal", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := startWithout(ended, "raft"); !errors.Is(err, node.ErrNoQuorum) {
		t.Errorf("without a response from -join: got %v, want to wait for a quorum", err)
	}
	keys, err := wire.OpenKeys("", o.Cluster.Secret)
	noError(t, err)
	if found, err := membership.Discover(t.Context(), &membership.Config{Join: o.Cluster.Join, Keys: keys, Logger: o.Logger}, "another"); len(found) > 0 || err != nil {
		t.Errorf("for another log: got %v, %v, want no servers", found, err)
	}
	v.peers[0].Expect("member ignored: its profile is not that of a Cairn node", 0)

	// A segment is fetched without the book, even if only this node has the next secret.
	segments := v.kinds()["logs/main/gen-N/log/N.seg"]
	noError(t, errors.Join(os.Remove(filepath.Join(o.Dir, segments[1])), os.Remove(filepath.Join(o.Dir, "raft", "addresses.json"))))
	v.Options.Cluster.Secret = bytes.Repeat([]byte("n"), 32)
	v.mustRevive()
	v.Expect("repaired corrupt data at startup", 1)
}
