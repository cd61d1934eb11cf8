package storage

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/transparency-dev/merkle/rfc6962"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/sync/errgroup"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/parallel"
	"cairn/proof"
)

// nodeHead is a node with its signed tree head.
type nodeHead struct {
	client.Member
	*client.Client
	signed []byte
	head   proof.Head
	keys   []client.NodeKey // all keys that the node knows, including its own
	err    error
}

// verifyCluster compares the heads of all nodes with each other, with earlier ones, and with events.
func verifyCluster(ctx context.Context, a *cli.App, v *verdict, f *verifyFlags) error {
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	signed, err := c.TreeHead(ctx, 0)
	if err != nil {
		return err
	}
	newest, err := proof.Unsigned(signed)
	if err != nil {
		return err
	}
	all, err := askNodes(ctx, a, &cluster, newest.Size)
	for _, w := range all {
		defer w.Close()
	}
	if err != nil {
		return err
	}
	members := cluster.Members
	if a.Pin {
		members = nil
		for _, w := range all {
			members = append(members, w.Member)
		}
	}
	agreed := largestGroup(all)
	if len(all) == 0 {
		return errors.New("no node responds any more")
	}
	if len(agreed) == 0 {
		hint := "; if nodes can't be reached at the addresses that they advertise, name those that you can reach with --node and --pin"
		if a.Pin {
			hint = ""
		}
		return fmt.Errorf("no node returns a head with its signature: %s%s", cli.Explain(all[0].err), hint)
	}
	v.setHead(agreed[0].head)
	v.Head = string(agreed[0].signed)
	v.setAncestors(cluster.Ancestors)
	if err := v.compareNodes(ctx, members, all, agreed); err != nil {
		return err
	}
	for _, m := range cluster.Members {
		if !slices.ContainsFunc(all, func(w *nodeHead) bool { return w.err == nil && w.Server == m.Server }) {
			v.Skipped = append(v.Skipped, cli.MemberName(&cluster, m))
		}
	}
	keys := v.trust(agreed)
	if err := v.checkEarlierHeads(ctx, agreed[0]); err != nil {
		return err
	}
	if f.full {
		err = verifyHeaders(ctx, a, v, agreed[0])
	}
	if err == nil {
		err = v.sample(ctx, agreed, f.events)
	}
	// Events lost by a restore are reported once: later runs compare with the new log.
	if err != nil || len(v.Findings) > v.lostByRestore {
		return err
	}
	return v.known.store(v.Log, knownLog{Keys: keys, Head: v.Head, Seen: time.Now().UTC().Format(time.RFC3339)})
}

// askNodes asks every live member for a signed tree head of the same size. With --pin it asks the given addresses
// instead, and identifies the members by their signing keys.
func askNodes(ctx context.Context, a *cli.App, cluster *client.Cluster, size uint64) ([]*nodeHead, error) {
	members := cluster.Members
	if a.Pin {
		members = nil
		for _, node := range a.Resolved.Nodes {
			members = append(members, client.Member{ID: node, HTTP: node, Alive: true})
		}
	}
	var all []*nodeHead
	for _, m := range members {
		address := cmp.Or(m.HTTP, m.StandbyHTTP)
		if !m.Alive || address == "" {
			continue
		}
		c, err := a.MemberClient(address, a.Timeout)
		if err != nil {
			return all, err
		}
		all = append(all, &nodeHead{Member: m, Client: c})
	}
	if len(all) == 0 {
		return nil, errors.New("the cluster lists no live node")
	}
	for i, err := range parallel.Map(all, func(w *nodeHead) error { return w.ask(ctx, cluster, size) }) {
		all[i].err = err
	}
	if !a.Resolved.Explicit && a.Pin { // not every default address has a node
		all = slices.DeleteFunc(all, func(w *nodeHead) bool { return errors.As(w.err, new(*client.UnavailableError)) })
	}
	return all, nil
}

// ask fetches the node's tree head for size and verifies it with the key that the node claims as its own. The caller
// decides which keys to trust.
func (w *nodeHead) ask(ctx context.Context, cluster *client.Cluster, size uint64) error {
	err := cli.CheckLog(ctx, w.Client, cluster.Log)
	if err != nil {
		return err
	}
	if w.signed, err = w.TreeHead(ctx, size); err != nil {
		return err
	}
	known, err := w.Keys(ctx)
	if err != nil {
		return err
	}
	w.keys = known.Keys
	own := slices.DeleteFunc(slices.Clone(w.keys), func(k client.NodeKey) bool { return w.Server != "" && k.Server != w.Server })
	opened, err := proof.Open(w.signed, verifiers(own))
	if err != nil {
		return err
	}
	w.head = opened.Head
	if w.Server == "" {
		signer := own[slices.IndexFunc(own, func(k client.NodeKey) bool { return k.Key == opened.Signers[0] })]
		w.ID, w.Server = signer.Node, signer.Server
	}
	return nil
}

// largestGroup returns the largest group of nodes with the same head.
func largestGroup(all []*nodeHead) (most []*nodeHead) {
	same := map[proof.Head][]*nodeHead{}
	for _, w := range all {
		if w.err != nil {
			continue
		}
		same[w.head] = append(same[w.head], w)
		if len(same[w.head]) > len(most) {
			most = same[w.head]
		}
	}
	return most
}

// compareNodes records for every node whether it has the head of the largest group.
func (v *verdict) compareNodes(ctx context.Context, members []client.Member, all, agreed []*nodeHead) error {
	right, answered := agreed[0], 0
	for _, w := range all {
		if w.err == nil {
			answered++
		}
	}
	others := "most"
	if 2*len(agreed) <= answered {
		others = "node " + right.ID
	}
	for _, m := range members {
		n := nodeVerdict{Node: m.ID}
		i := slices.IndexFunc(all, func(w *nodeHead) bool { return w.Server == m.Server && w.HTTP == m.HTTP })
		switch {
		case i < 0:
			n.Problem = "is not reachable"
		case all[i].err != nil:
			badSignature, problem := (*note.InvalidSignatureError)(nil), (*client.Problem)(nil)
			why := cli.Explain(all[i].err)
			if errors.As(all[i].err, &problem) {
				why = cli.ProblemDetail(problem)
			}
			n.Problem = "returns no signed head: " + words.OneLine(why)
			if errors.As(all[i].err, &badSignature) || problem != nil && problem.Code == client.CodeCorrupt {
				v.found("node %s %s", m.ID, n.Problem)
			} else {
				v.unproved("node %s %s", m.ID, n.Problem)
			}
		default:
			n.Root = base64.StdEncoding.EncodeToString(all[i].head.Root[:])
		}
		if n.Root != "" && all[i].head != right.head {
			first, err := firstDifference(ctx, all[i], right)
			if err != nil {
				return err
			}
			n.Problem = "signed another root, " + n.Root
			v.Changed = first
			v.found("node %s diverges from %s at position %s", m.ID, others, words.Thousands(first))
		}
		v.Nodes = append(v.Nodes, n)
	}
	return nil
}

// firstDifference returns the first position at which two nodes' logs differ, by binary search over their tree heads.
func firstDifference(ctx context.Context, one, other *nodeHead) (uint64, error) {
	same, differ := uint64(0), one.head.Size
	for differ-same > 1 {
		size := same + (differ-same)/2
		var heads [2]proof.Head
		for i, w := range []*nodeHead{one, other} {
			signed, err := w.TreeHead(ctx, size)
			if err != nil {
				return 0, err
			}
			if heads[i], err = proof.Unsigned(signed); err != nil {
				return 0, err
			}
		}
		if heads[0] == heads[1] {
			same = size
		} else {
			differ = size
		}
	}
	return differ, nil
}

// trust returns the keys to save. The first run trusts the keys that the nodes return (trust on first use). Later runs
// accept a new key only if a known key has signed the same head.
func (v *verdict) trust(agreed []*nodeHead) []client.NodeKey {
	before := v.keys(v.Log)
	keys := slices.Clone(before)
	for _, w := range agreed {
		i := slices.IndexFunc(v.Nodes, func(n nodeVerdict) bool { return n.Node == w.ID })
		for _, k := range w.keys {
			isNewKey := len(before) > 0 && !slices.Contains(before, k)
			if isNewKey && k.Server == w.Server && strings.HasPrefix(k.Key, proof.Origin(v.Log)+"+") {
				v.Nodes[i].NewKey = true
			}
			if !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	if len(before) == 0 {
		return keys
	}
	for _, w := range agreed {
		if _, err := proof.Open(w.signed, verifiers(before)); err == nil {
			return keys
		}
	}
	v.found("no known key has signed the head. If all nodes were replaced, give a file with the output of GET /v1/keys with --keys")
	return before
}

// checkEarlierHeads verifies that the log is a continuation of the earlier heads.
func (v *verdict) checkEarlierHeads(ctx context.Context, w *nodeHead) error {
	for _, before := range v.earlier() {
		if before.Size > v.Size {
			v.addContinuation(before, fmt.Errorf("there are %s, but an earlier signed head covered %s", words.Counted(v.Size, "event"), words.Thousands(before.Size)))
			continue
		}
		between, err := w.Consistency(ctx, before.Size, w.head.Size)
		if err != nil {
			return err
		}
		from := before.Head
		from.Log = v.Log // an ancestor log has the same tree over the shared events
		v.addContinuation(before, proof.CheckConsistency(from, w.head, between.Hashes))
	}
	return nil
}

// verifyHeaders computes the tree from the headers of all events.
func verifyHeaders(ctx context.Context, a *cli.App, v *verdict, w *nodeHead) error {
	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	tree := proof.NewTree(w.head.Log)
	for tree.Size() < w.head.Size {
		headers, err := w.Entries(ctx, tree.Size()/256, int(min(256, w.head.Size-tree.Size())))
		if err != nil {
			return err
		}
		for _, header := range headers {
			if err := tree.Add(header); err != nil {
				return err
			}
		}
		bar.Events("reading events", tree.Size(), w.head.Size)
	}
	got, err := tree.Head()
	if err != nil {
		return err
	}
	if got != w.head {
		v.found("the events don't match the signed head")
		return nil
	}
	v.Headers = got.Size
	return nil
}

// sample gets proofs for random events from all nodes in turn.
func (v *verdict) sample(ctx context.Context, nodes []*nodeHead, n int) error {
	head := nodes[0].head
	chosen := map[uint64]bool{}
	for uint64(len(chosen)) < min(uint64(n), head.Size) {
		chosen[1+rand.Uint64N(head.Size)] = true
	}
	var mu sync.Mutex // guards v and gone
	var gone []uint64
	g, asking := errgroup.WithContext(ctx)
	g.SetLimit(8)
	i := 0
	for position := range chosen {
		w := nodes[i%len(nodes)]
		i++
		g.Go(func() error {
			record, err := w.Record(asking, position)
			if err != nil {
				return err
			}
			in, err := w.Inclusion(asking, position, head.Size)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			switch err := checkEvent(position, &record, in, head); {
			case err != nil:
				v.found("%v", err)
			case len(record.Payload) == 0:
				gone = append(gone, position)
			default:
				v.Events++
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil || len(gone) == 0 {
		return err
	}
	var recorded missingData
	for _, stream := range [...]string{event.StreamErasures, event.StreamDeletions, event.StreamExtracts} {
		for e, err := range nodes[0].AllOfStream(ctx, stream, client.ReadOptions{}) {
			if err == nil {
				err = recorded.add(&e)
			}
			if err != nil && !client.IsNotFound(err) {
				return err
			}
		}
	}
	v.missing(gone, recorded, "in a sample of "+words.Counted(len(chosen), "event")+", ")
	return nil
}

// checkEvent verifies that a record is in the tree and has the data that were appended.
func checkEvent(position uint64, r *client.Record, in client.Inclusion, head proof.Head) error {
	in.Position = position
	in.Size = head.Size
	in.LeafHash = rfc6962.DefaultHasher.HashLeaf(r.Header)
	if err := proof.CheckInclusion(&in, head.Root); err != nil {
		return err
	}
	_, err := proof.EventOf(position, r)
	return err
}
