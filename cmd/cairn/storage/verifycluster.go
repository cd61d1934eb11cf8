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
	for _, node := range all {
		defer node.Close()
	}
	if err != nil {
		return err
	}

	members := cluster.Members
	if a.Pin {
		members = nil
		for _, node := range all {
			members = append(members, node.Member)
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
		if !slices.ContainsFunc(all, func(node *nodeHead) bool { return node.err == nil && node.Server == m.Server }) {
			v.Skipped = append(v.Skipped, cli.MemberName(&cluster, m))
		}
	}

	keys := v.trust(agreed)
	if err := v.checkEarlierHeads(ctx, agreed[0]); err != nil {
		return err
	}
	if f.full {
		if err := verifyHeaders(ctx, a, v, agreed[0]); err != nil {
			return err
		}
	}
	if err := v.sample(ctx, agreed, f.events); err != nil {
		return err
	}

	// Events lost by a restore are reported once: later runs compare with the new log.
	if len(v.Findings) > v.lostByRestore {
		return nil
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
		w.ID = signer.Node
		w.Server = signer.Server
	}
	return nil
}

// largestGroup returns the largest group of nodes with the same head.
func largestGroup(all []*nodeHead) (largest []*nodeHead) {
	byHead := map[proof.Head][]*nodeHead{}
	for _, node := range all {
		if node.err != nil {
			continue
		}
		byHead[node.head] = append(byHead[node.head], node)
		if len(byHead[node.head]) > len(largest) {
			largest = byHead[node.head]
		}
	}
	return largest
}

// compareNodes records for every node whether it has the head of the largest group.
func (v *verdict) compareNodes(ctx context.Context, members []client.Member, all, agreed []*nodeHead) error {
	reference := agreed[0]
	answered := 0
	for _, node := range all {
		if node.err == nil {
			answered++
		}
	}

	others := "most"
	if 2*len(agreed) <= answered {
		others = "node " + reference.ID
	}
	for _, m := range members {
		n := nodeVerdict{Node: m.ID}
		i := slices.IndexFunc(all, func(node *nodeHead) bool { return node.Server == m.Server && node.HTTP == m.HTTP })
		switch {
		case i < 0:
			n.Problem = "is not reachable"
		case all[i].err != nil:
			var problem *client.Problem
			why := cli.Explain(all[i].err)
			if errors.As(all[i].err, &problem) {
				why = cli.ProblemDetail(problem)
			}
			n.Problem = "returns no signed head: " + words.OneLine(why)
			hasBadSignature := errors.As(all[i].err, new(*note.InvalidSignatureError))
			isCorrupt := problem != nil && problem.Code == client.CodeCorrupt
			if hasBadSignature || isCorrupt {
				v.found("node %s %s", m.ID, n.Problem)
			} else {
				v.unproved("node %s %s", m.ID, n.Problem)
			}
		default:
			n.Root = base64.StdEncoding.EncodeToString(all[i].head.Root[:])
		}
		if n.Root != "" && all[i].head != reference.head {
			first, err := firstDifference(ctx, all[i], reference)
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
	same := uint64(0)
	differ := one.head.Size
	for differ-same > 1 {
		size := same + (differ-same)/2
		var heads [2]proof.Head
		for i, node := range []*nodeHead{one, other} {
			signed, err := node.TreeHead(ctx, size)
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
	knownKeys := v.keys(v.Log)
	keys := slices.Clone(knownKeys)
	for _, node := range agreed {
		i := slices.IndexFunc(v.Nodes, func(n nodeVerdict) bool { return n.Node == node.ID })
		for _, k := range node.keys {
			isNewKey := len(knownKeys) > 0 && !slices.Contains(knownKeys, k)
			if isNewKey && k.Server == node.Server && strings.HasPrefix(k.Key, proof.Origin(v.Log)+"+") {
				v.Nodes[i].NewKey = true
			}
			if !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	if len(knownKeys) == 0 {
		return keys
	}

	for _, node := range agreed {
		if _, err := proof.Open(node.signed, verifiers(knownKeys)); err == nil {
			return keys
		}
	}
	v.found("no known key has signed the head. If all nodes were replaced, give a file with the output of GET /v1/keys with --keys")
	return knownKeys
}

// checkEarlierHeads verifies that the log is a continuation of the earlier heads.
func (v *verdict) checkEarlierHeads(ctx context.Context, node *nodeHead) error {
	for _, before := range v.earlier() {
		if before.Size > v.Size {
			v.addContinuation(before, fmt.Errorf("there are %s, but an earlier signed head covered %s", words.Counted(v.Size, "event"), words.Thousands(before.Size)))
			continue
		}
		consistency, err := node.Consistency(ctx, before.Size, node.head.Size)
		if err != nil {
			return err
		}
		from := before.Head
		from.Log = v.Log // an ancestor log has the same tree over the shared events
		v.addContinuation(before, proof.CheckConsistency(from, node.head, consistency.Hashes))
	}
	return nil
}

// verifyHeaders computes the tree from the headers of all events.
func verifyHeaders(ctx context.Context, a *cli.App, v *verdict, node *nodeHead) error {
	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	tree := proof.NewTree(node.head.Log)
	for tree.Size() < node.head.Size {
		headers, err := node.Entries(ctx, tree.Size()/256, int(min(256, node.head.Size-tree.Size())))
		if err != nil {
			return err
		}
		for _, header := range headers {
			if err := tree.Add(header); err != nil {
				return err
			}
		}
		bar.Events("reading events", tree.Size(), node.head.Size)
	}

	got, err := tree.Head()
	if err != nil {
		return err
	}
	if got != node.head {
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
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	i := 0
	for position := range chosen {
		node := nodes[i%len(nodes)]
		i++
		g.Go(func() error {
			record, err := node.Record(groupCtx, position)
			if err != nil {
				return err
			}
			inclusion, err := node.Inclusion(groupCtx, position, head.Size)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			err = checkEvent(position, &record, inclusion, head)
			switch {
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
	if err := g.Wait(); err != nil {
		return err
	}
	if len(gone) == 0 {
		return nil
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
