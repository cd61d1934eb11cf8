package node_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/sample"
	"cairn/jepsen-lite/damage"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

type outcome int

const (
	survives      outcome = iota + 1 // even a single node starts with all its data
	survivesAlone                    // the same, but a node with peers may rejoin
	fetched                          // a single node survives one flipped bit, and one with peers anything
	needsPeers                       // a single node may refuse to start, and one with peers may rejoin
)

// outcomes must agree with the table in docs/recovery.md.
var outcomes = map[string]outcome{
	"logs/main/gen-N/log/N.seg": fetched, "logs/main/gen-N/log/ERASED": survives,
	"logs/main/gen-N/state/N.sst": survives, "logs/main/gen-N/state/N.log": survives, "logs/main/gen-N/state/SYNCED": survives,
	"logs/main/gen-N/state/MANIFEST-N": survives, "logs/main/gen-N/state/OPTIONS-N": survives,
	"raft/snapshots/N/state/N.sst": survives, "raft/snapshots/N/state/N.log": survives,
	"raft/snapshots/N/state/MANIFEST-N": survives, "raft/snapshots/N/state/OPTIONS-N": survives,
	"ballast/N": survives, "runs.json": survives, "met.json": survives, "signer.json": survives, "upgrade.json": survives,
	"raft/addresses.json": survives, "raft/probe": survives, "archive.json": survives, "raft/keys.json": survives,
	"raft/ACKNOWLEDGED": survivesAlone,

	"node.json": needsPeers, "logs/main/CURRENT": needsPeers, "logs/main/gen-N/SAVEPOINT": needsPeers,
	"raft/snapshots/N/MANIFEST": needsPeers, "raft/snapshots/N/META": needsPeers,
	"raft/wal/N.wal": needsPeers, "raft/wal/wal-meta.db": needsPeers, "raft/stable.db": needsPeers,
}

var nextStep = regexp.MustCompile(`docs/recovery.md|cairn check|put back a good copy|put it back`)

// Each kind of file suffers each kind of damage. The node must serve what it served before, or refuse to start if it is alone.
func TestRepair_EveryKindOfFile(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		sampled := sample.OneIn(t, 8+8*nodes)
		for _, kind := range slices.Sorted(maps.Keys(outcomes)) {
			for _, how := range damage.Kinds() {
				if sampled() {
					t.Run(fmt.Sprint(nodes, " nodes/", how, "/", strings.ReplaceAll(kind, "/", ":")), func(t *testing.T) {
						if nodes == 1 { // several clusters in one starved process time out in their TLS handshakes
							t.Parallel()
						}
						damageFile(t, nodes, kind, how)
					})
				}
			}
		}
	}
}

func damageFile(t *testing.T, nodes int, kind string, how damage.Kind) {
	rng := rand.New(rand.NewPCG(sample.Seed(t), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	v := newVictim(t, nodes, nodetest.OnFiles)
	noError(t, v.Parts().Dir.SetArchive(datadir.Archive{Place: t.TempDir()}))
	v.Stop()
	earlier := map[string][]byte{}
	if how == damage.Rollback {
		for _, name := range v.kinds()[kind] {
			var err error
			earlier[name], err = os.ReadFile(filepath.Join(v.Options.Dir, name))
			noError(t, err)
		}
		v.mustRevive()
		v.Propose("tick", "T", 0)
		v.Stop()
	}
	kinds := v.kinds()
	for found := range kinds {
		if outcomes[found] == 0 {
			t.Errorf("no outcome is defined for damage to %s", found)
		}
	}
	if len(kinds[kind]) == 0 {
		t.Skip("the node has no such file with contents")
	}
	name := kinds[kind][rng.IntN(len(kinds[kind]))]
	t.Logf("damaging %s", name)
	noError(t, how.File(filepath.Join(v.Options.Dir, name), earlier[name], rng))

	want := outcomes[kind]
	mayRefuse := nodes == 1 && (want == needsPeers || want == fetched && how != damage.Bit)
	if mayRefuse && want == fetched && v.servesCorrupt() {
		return
	}
	rejoined, err := v.revive()
	if err != nil && !mayRefuse || rejoined && want != needsPeers && want != survivesAlone {
		t.Fatalf("rejoined: %t, error: %v", rejoined, err)
	}
	if err == nil {
		v.awaitIntact()
		v.awaitWiped()
		return
	}
	advised := errors.As(err, new(*snapshot.CorruptError)) || errors.As(err, new(*eventlog.CorruptError)) // by package server
	if !advised && !nextStep.MatchString(err.Error()) {
		t.Errorf("the error names no next step: %v", err)
	}
}

// servesCorrupt reports whether the node starts despite a segment that it cannot repair. Reads must then fail or be right.
func (v *victim) servesCorrupt() bool {
	if v.TryStart() != nil {
		return false
	}
	v.Propose("tick", "T", 0)
	if got := v.read(); got != "" && got != v.answer {
		v.T.Errorf("the node serves\n%s\nnot\n%s", got, v.answer)
	}
	return true
}

// A damaged node keeps its data and asks for a restart for as long as the others have no quorum. Then it rejoins.
func TestRepair_WaitsForQuorum(t *testing.T) {
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	v.Stop()
	v.peers[1].Stop()
	noError(t, os.Remove(filepath.Join(v.Options.Dir, "raft", "stable.db")))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second) // shortens the wait for a quorum
	defer cancel()
	if _, err := node.Start(ctx, v.Options); !errors.As(err, new(*node.RestartError)) || errors.As(err, new(*node.RejoinError)) {
		t.Fatalf("got %v, want a restart", err)
	}
	v.peers[1].Start()
	if rejoined, err := v.revive(); !rejoined || err != nil {
		t.Fatalf("rejoined: %t, error: %v", rejoined, err)
	}
}
