package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/types"

	"cairn/cluster/storage"
	"cairn/internal/testutil/crashfs"
	"cairn/jepsen-lite/damage"
	"cairn/jepsen-lite/final"
	"cairn/snapshot"
)

// amnesia happens only on request, because no other fault may disturb the links meanwhile.
const amnesia = "amnesia"

// amnesia lets the leader commit with a bare majority, and kills one of those followers when it has acknowledged an entry
// but not applied it. The end of its Raft log is damaged, and it restarts with only the nodes that lack the entry.
func (n *nemesis) amnesia(ctx context.Context) (string, []*host, map[string]int64) {
	whole := n.whole(ctx)
	leader := n.w.leader()
	if !whole || leader == nil {
		return "", nil, nil
	}
	followers := slices.DeleteFunc(n.pick(len(n.w.hosts)), func(h *host) bool { return h == leader.host })
	victim := followers[0]
	lagging := followers[len(followers)/2:]
	r := victim.current()
	server := r.node.Server()
	defer n.w.net.set(map[way]quality{})
	n.w.net.set(n.cutOff(lagging))
	before, _ := leader.node.Machine().Applied()
	for n.wait(ctx, 20*time.Microsecond, 200*time.Microsecond) {
		committed, _ := leader.node.Machine().Applied()
		applied, _ := r.node.Machine().Applied()
		if committed > max(applied, before+2) {
			break
		}
	}

	victim.kill(keepUnsynced, n.w.fork())
	n.w.net.set(n.cutOff(append(lagging, victim)))
	n.w.durability.noteLost(server)
	how := []damage.Kind{damage.Bits, damage.Sectors, damage.Truncate}[n.rng.IntN(3)]
	if err := n.damageLog(victim.fs, how); err != nil {
		n.w.fail("damage the Raft log of %s: %v", victim.name, err)
	}
	victim.damaged.Store(true)
	victim.start(noPowerLoss)
	time.Sleep(8 * time.Second)
	victim.damaged.Store(false)
	n.w.net.set(map[way]quality{})
	if victim.current() == nil { // a simulated node cannot ask its peers before it has started, so rejoin for it
		victim.kill(keepUnsynced, n.w.fork())
		victim.lay(crashfs.New())
		victim.start(noPowerLoss)
		n.counts(victim, server)
	}
	return fmt.Sprintf("the Raft log of %s suffers %s", victim.name, how), n.w.hosts, map[string]int64{"damaged": 1}
}

// damageLog damages the last 200 bytes of the newest file of a Raft log.
func (n *nemesis) damageLog(fs vfs.FS, how damage.Kind) error {
	dir := fs.PathJoin(dataDir, "raft", "wal")
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	walFiles := slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".wal") })
	path := fs.PathJoin(dir, slices.Max(walFiles))
	b, err := final.ReadFile(fs, path)
	if err != nil {
		return err
	}
	intact := max(0, len(strings.TrimRight(string(b), "\x00"))-200)
	return snapshot.ReplaceFile(fs, path, append(b[:intact], how.Apply(b[intact:], nil, n.rng)...))
}

// excuses reports whether a fault explains why the host's node refuses to start.
func (h *host) excuses(err error) bool {
	refused, ok := errors.AsType[*storage.StartError](err)
	return h.damaged.Load() && (ok && refused.Rejoin() || errors.Is(err, types.ErrCorrupt))
}
