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

	"cairn/internal/nodeid"
	"cairn/internal/testutil/sample"
	"cairn/jepsen-lite/damage"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// outcome is how a node must react to a damaged file. To rejoin is to move the data aside and join as a new server.
type outcome int

const (
	survives   outcome = iota + 1 // even a single node starts with all its data
	fetched                       // a single node corrects one flipped bit, and a node with peers downloads the file
	needsPeers                    // a single node may refuse to start, and one with peers may rejoin
)

// outcomes maps each kind of file (its path, with N for each number) to its outcome. It must agree with the table in
// cluster/storage/DESIGN.md.
var outcomes = map[string]outcome{
	"logs/main/gen-N/log/N.seg": fetched, "logs/main/gen-N/log/ERASED": survives,
	"logs/main/gen-N/state/N.sst": survives, "logs/main/gen-N/state/N.log": survives, "logs/main/gen-N/state/SYNCED": survives,
	"logs/main/gen-N/state/MANIFEST-N": survives, "logs/main/gen-N/state/OPTIONS-N": survives,
	"raft/snapshots/N/state/N.sst": survives, "raft/snapshots/N/state/N.log": survives,
	"raft/snapshots/N/state/MANIFEST-N": survives, "raft/snapshots/N/state/OPTIONS-N": survives,
	"ballast/N": survives, "runs.json": survives, "met.json": survives, "signer.json": survives, "upgrade.json": survives,
	"raft/addresses.json": survives, "raft/probe": survives, "archive.json": survives, "raft/keys.json": survives,
	"raft/ACKNOWLEDGED": survives, "raft/ACKNOWLEDGED.copy": survives,

	"node.json": survives, "logs/main/CURRENT": survives, "logs/main/gen-N/SAVEPOINT": survives,
	"raft/snapshots/N/MANIFEST": survives, "raft/snapshots/N/META": survives,
	"raft/node.json.copy": survives, "raft/snapshots/N/MANIFEST.copy": survives, "raft/snapshots/N/META.copy": survives,

	"raft/wal/N.wal": needsPeers, "raft/wal/wal-meta.db": needsPeers, "raft/stable.db": needsPeers,
}

// nextStep matches an error message that tells the operator what to do.
var nextStep = regexp.MustCompile(`docs/recovery.md|cairn check|put back a good copy|put it back`)

// Each kind of file suffers each kind of damage. The node must serve what it served before, or refuse to start if it is alone.
func TestRepair_EveryKindOfFile(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		sampled := sample.OneIn(t, 20*nodes)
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
	v.stopWith(kind)
	earlier := map[string][]byte{}
	if how == damage.Rollback {
		for _, name := range v.kinds()[kind] {
			var err error
			earlier[name], err = os.ReadFile(filepath.Join(v.Options.Dir, name))
			noError(t, err)
		}
		v.mustRevive()
		v.Propose("tick", "T", 0)
		v.stopWith(kind)
	}
	kinds := v.kinds()
	for found := range kinds {
		if outcomes[found] == 0 {
			t.Errorf("no outcome is defined for damage to %s", found)
		}
	}
	if len(kinds[kind]) == 0 {
		t.Fatal("the node has no such file with contents")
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
	if err != nil && !mayRefuse || rejoined && want != needsPeers {
		t.Fatalf("rejoined: %t, error: %v", rejoined, err)
	}
	if err == nil {
		v.awaitIntact()
		v.awaitWiped()
		return
	}
	// Package server adds its own advice to these two errors.
	advised := errors.As(err, new(*snapshot.CorruptError)) || errors.As(err, new(*eventlog.CorruptError))
	if !advised && !nextStep.MatchString(err.Error()) {
		t.Errorf("the error names no next step: %v", err)
	}
}

// stopWith stops the node, and makes sure that it has a file of the given kind with contents. A node writes some kinds
// only in special situations.
func (v *victim) stopWith(kind string) {
	t, dir := v.T, v.Parts().Dir
	switch filepath.Base(kind) {
	case "archive.json":
		noError(t, dir.SetArchive(datadir.Archive{Place: t.TempDir()}))
	case "upgrade.json":
		noError(t, dir.SetUpgrade([]byte(`{"term":1}`)))
	case "met.json":
		noError(t, dir.Meet(map[string]nodeid.Meeting{"former~77e10a9d": {Run: "1-5f3a01bc0d2e"}}))
	case "N.log": // the rows of a projection without guards go through Pebble's write-ahead log
		_, position := v.Machine().Applied()
		v.Define(fmt.Sprint("unguarded", position), nodetest.Names)
		v.Compact()
	}
	v.Stop()
	if kind == "ballast/N" || kind == "raft/probe" { // these are absent or hold only zeros, which package damage skips
		path := filepath.Join(v.Options.Dir, strings.Replace(kind, "N", "0", 1))
		noError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("never read"), 0o600)))
	}
}

// servesCorrupt reports whether the node starts despite a segment that it cannot repair. Reads must then fail or return
// the original data.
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
	sample.Long(t)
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
