package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"cairn/client"
	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/feature/offline"
	"cairn/fsm"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

func (n *Node) note(name string) cluster.PromiseFile {
	return cluster.PromiseFile{FS: n.options.FS, Path: n.options.FS.PathJoin(n.options.Dir, "raft", name)}
}

// noteAddresses records the nodes that were members or alive at any time since the start.
func (n *Node) noteAddresses() error {
	peers := map[string]string{}
	maps.Copy(peers, n.addresses)
	for _, s := range n.cluster.OtherServers() {
		peers[string(s.ID)] = string(s.Address)
	}
	for server := range n.cluster.Peers() {
		peers[server] = n.cluster.PeerAddress(server)
	}
	if n.addresses != nil && maps.Equal(peers, n.addresses) {
		return nil
	}
	b, _ := json.Marshal(offline.AddressBook{Node: n.ID(), Log: n.machine.LogID(), Peers: peers}) // strings cannot fail to encode
	err := n.note(offline.AddressFile).Save(b)
	if err == nil {
		n.addresses = peers
	}
	return err
}

// dialerOf returns a dialer whose handshake rejects servers of other logs than the given one.
func (n *Node) dialerOf(log string) (wire.Dialer, error) {
	dialer, _, err := n.dialerWithKeys(log, "")
	return dialer, err
}

// dialerWithKeys is like dialerOf, but prefers the active key in keyFile, because during a rotation the peers may not have the
// configured secret yet.
func (n *Node) dialerWithKeys(log, keyFile string) (wire.Dialer, *wire.Keys, error) {
	c := n.options.Cluster
	if c.Network != nil {
		return nil, nil, errors.New("a simulated network can be used only by the running cluster")
	}
	keys, err := wire.OpenKeys(keyFile, c.Secret)
	if err != nil { // the file may be damaged too
		if keys, err = wire.OpenKeys("", c.Secret); err != nil {
			return nil, nil, err
		}
	}
	dialer, err := wire.NewDialer(wire.Options{
		Keys:         keys,
		Certificates: c.Certificates,
		LogID:        func() string { return log },
		Logger:       n.options.Logger,
	})
	return dialer, keys, err
}

// identity is what a damaged node still knows about itself. Peers is nil if the stored address book is lost.
type identity struct {
	offline.AddressBook
	server string
	member bool // the address book lists other nodes, even if this node may not dial them
}

// survivingIdentity takes the IDs from the most reliable files that are intact. It fails only if another process uses the directory.
func (n *Node) survivingIdentity() (identity, error) {
	o, d := n.options, n.dir
	var book offline.AddressBook
	if b, err := n.note(offline.AddressFile).Load(); err != nil || json.Unmarshal(b, &book) != nil {
		book = offline.AddressBook{Node: o.ID}
	}
	if d == nil {
		var err error
		d, _, err = datadir.Inspect(o.FS, o.Dir, fsm.SupportedVersion)
		if errors.Is(err, datadir.ErrInUse) {
			return identity{}, err
		}
		if err != nil {
			return identity{AddressBook: book}, nil //nolint:nilerr // the book is all that is left
		}
		defer d.Close()
	}
	// After a restore or recovery, the book and the file beside the directory name the old log until the node is ready.
	beside, _ := d.Former()
	book.Log = cmp.Or(d.LogID(), lastSegmentLog(o.FS, d), book.Log, beside)
	book.Node = cmp.Or(nodeid.Of(d.Server()), book.Node)
	id := identity{AddressBook: book, server: d.Server(), member: len(book.Peers) > 0}
	maps.DeleteFunc(id.Peers, func(server, address string) bool { // a copy must not reach its original's cluster
		return !o.Cluster.MayDial(d.Met(d.Server()), d.Met(server), address)
	})
	return id, nil
}

// lastSegmentLog returns the log ID in the last segment's header, or "" if that is unreadable. Earlier segments may belong
// to an ancestor of the log.
func lastSegmentLog(fs vfs.FS, d *datadir.Dir) (id string) {
	names, _ := iofs.Glob(os.DirFS(d.Log()), "gen-*/log/*.seg") // the pattern is valid
	if len(names) > 0 {
		_ = eventlog.Dump(fs, fs.PathJoin(d.Log(), slices.Max(names)), func(p eventlog.Piece) error {
			if p.Header != nil {
				id = uuid.UUID(p.Header.LogID).String()
			}
			return iofs.SkipAll
		})
	}
	return id
}

// peer is the HTTP server on another node's Raft port.
type peer struct {
	url       string
	transport http.RoundTripper
}

func peersAt(servers []raft.Server, dial func(ctx context.Context, addr, server string) (net.Conn, error)) (peers []peer) {
	for _, s := range servers {
		connect := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dial(ctx, string(s.Address), string(s.ID))
		}
		peers = append(peers, peer{"http://" + string(s.Address), &http.Transport{DialContext: connect, DisableKeepAlives: true}})
	}
	return peers
}

// findPeers returns at least one other node of this log, or an error. It looks through -join and in the address book, because
// either may be missing or outdated. It sets r.alone if waiting for other nodes is pointless.
func (r *repair) findPeers(ctx context.Context, keyFile string) ([]peer, error) {
	o, book := r.node.options, r.identity
	r.alone = true
	if book.Log == "" { // the handshake would accept any cluster
		return nil, errors.New("no intact file identifies this node's cluster")
	}
	dialer, keys, err := r.node.dialerWithKeys(book.Log, keyFile)
	if err != nil {
		return nil, err
	}
	servers, err := membership.Discover(ctx, &membership.Config{Join: o.Cluster.Join, Keys: keys, Logger: o.Logger}, book.Log)
	servers = slices.DeleteFunc(servers, func(s raft.Server) bool { return nodeid.Of(string(s.ID)) == book.Node })
	for id, address := range book.Peers {
		if s := (raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(address)}); !slices.Contains(servers, s) {
			servers = append(servers, s)
		}
	}
	r.sawPeers = r.sawPeers || book.member || len(servers) > 0
	expectsPeers := book.Peers == nil && len(o.Cluster.Join) > 0 && o.Cluster.Expect != 1 // a single node may name itself in -join
	r.alone = !r.sawPeers && !expectsPeers
	switch {
	case r.alone:
		return nil, errors.New("no other node is known")
	case len(servers) == 0:
		return nil, errors.Join(fmt.Errorf("-join leads to no node of log %s", book.Log), err)
	}
	return peersAt(servers, dialer.Dial), nil
}

// askPeers calls ask for the other nodes in turn, until it succeeds.
func (r *repair) askPeers(ctx context.Context, keyFile string, ask func(*client.Files) error) error {
	peers, errs := r.findPeers(ctx, keyFile)
	for _, p := range peers {
		files, err := client.NewFiles(p.url, p.transport)
		if err == nil {
			err = ask(files)
		}
		if err == nil {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	return errs
}
