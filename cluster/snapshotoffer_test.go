package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/testutil/testnode"
	"cairn/snapshot"
)

// preparer is a fake receiver of snapshot offers. It returns its responses in order, and then repeats the last one.
type preparer struct {
	mu      sync.Mutex
	answers []Preparation
	offers  []Offer
	asked   chan struct{} // gets a value for each offer, unless it is full
}

func (p *preparer) Offered(o Offer) Preparation {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offers = append(p.offers, o)
	select {
	case p.asked <- struct{}{}:
	default:
	}
	answer := p.answers[0]
	if len(p.answers) > 1 {
		p.answers = p.answers[1:]
	}
	return answer
}

func (p *preparer) got() []Offer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offers
}

// offering holds the transports of a leader and of a node to which it offers a snapshot. Neither runs Raft.
type offering struct {
	t        *testing.T
	leader   *Node
	net      wire.Network
	address  string // address of the other node
	received chan []byte
}

// newOfferNetwork opens the network of one node.
func newOfferNetwork(t *testing.T, change func(*wire.Options)) wire.Network {
	t.Helper()
	o := wire.Options{
		NodeID: "me", Raft: wire.Endpoint{Bind: "127.0.0.1:0"}, LogID: func() string { return "log" }, Logger: slog.New(slog.DiscardHandler),
		Address: func(raft.ServerID) (raft.ServerAddress, bool) { return "", false },
	}
	if change != nil {
		change(&o)
	}
	n, err := wire.OpenTCP(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return n
}

// newOffering connects a leader's transport to a node whose peer RPCs are handled by service.
func newOffering(t *testing.T, service wire.Service) *offering {
	t.Helper()
	follower := newOfferNetwork(t, nil)
	follower.Serve(service)
	o := &offering{t: t, address: string(follower.Transport().LocalAddr()), received: make(chan []byte, 1)}
	n := &Node{cfg: Config{Members: Members{NodeID: "leader"}}, logger: slog.New(slog.DiscardHandler)}
	n.ending, n.end = context.WithCancel(context.Background())
	t.Cleanup(n.end)
	n.leadership = newLeaderTracker("leader", nil, n.ending.Done())
	n.leadership.refresh(func() (raft.ServerAddress, raft.ServerID) { return "leader:1", "leader" })
	o.net = newOfferNetwork(t, func(opts *wire.Options) {
		opts.Offer = n.offer
		opts.Address = func(raft.ServerID) (raft.ServerAddress, bool) { return raft.ServerAddress(o.address), true }
	})
	n.peers = wire.NewClient(o.net)
	o.leader = n
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case rpc := <-follower.Transport().Consumer():
				b, err := io.ReadAll(rpc.Reader)
				if want := rpc.Command.(*raft.InstallSnapshotRequest).Size; err != nil || int64(len(b)) != want {
					t.Errorf("%d bytes came, %d were announced: %v", len(b), want, err)
				}
				o.received <- b
				rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
			case <-stop:
				return
			}
		}
	}()
	t.Cleanup(func() { close(stop); <-stopped })
	return o
}

// answering returns a peer RPC service that passes snapshot offers to the preparer.
func answering(p Preparer) wire.Service { return answeringAs("me", p) }

func answeringAs(id string, p Preparer) wire.Service {
	n := &Node{cfg: Config{Members: Members{NodeID: id}, Preparer: p}, members: &fixedMembers{}, held: heldUpTo(0)}
	server := wire.Server{}
	wire.HandleJSON(server, callOffer, n.serveOffer)
	return server.Serve
}

// snapshotStream returns a stream with a manifest of this many segments, followed by files.
func snapshotStream(t *testing.T, segments int, files string) (manifest, stream []byte) {
	t.Helper()
	m := &snapshot.Manifest{LogID: "log", Image: "gen-000001", Index: 9, Position: uint64(segments), State: snapshot.StateName(9)}
	for i := range uint64(segments) {
		name := strings.Repeat("x", 230) + nodeID(int(i))
		m.Segments = append(m.Segments, snapshot.Segment{Name: name, Base: i + 1, Last: i + 1, Size: 1, Hash: strings.Repeat("0", 64)})
	}
	stream, err := snapshot.EncodeLocal(m) // the kind does not matter here
	if err != nil {
		t.Fatal(err)
	}
	manifest, _, err = snapshot.ReadHead(bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	return manifest, append(stream, files...)
}

// namedStream is a snapshot stream that knows its snapshot's name.
type namedStream struct {
	io.ReadCloser
	meta *raft.SnapshotMeta
}

func (s namedStream) Meta() *raft.SnapshotMeta { return s.meta }

// install sends a stream as Raft does, with the name of its snapshot.
func (o *offering) install(stream []byte) error {
	meta := &raft.SnapshotMeta{ID: "7-9-1", Index: 9, Size: int64(len(stream))}
	source := namedStream{io.NopCloser(bytes.NewReader(stream)), meta}
	return o.send(source, meta.Size)
}

func (o *offering) send(data io.Reader, size int64) error {
	args := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{Addr: []byte("x"), ID: []byte("x")}, SnapshotVersion: 1, Term: 7, LastLogIndex: 9, LastLogTerm: 7, Size: size}
	var resp raft.InstallSnapshotResponse
	err := o.net.Transport().InstallSnapshot("me", "old:1", args, &resp, data)
	if err == nil && !resp.Success {
		o.t.Error("no success")
	}
	if args.Size != size {
		o.t.Errorf("the request was changed: %d bytes, not %d", args.Size, size)
	}
	return err
}

// came checks the snapshot bytes that reached the receiver's Raft. Nil expects none.
func (o *offering) came(want []byte) {
	o.t.Helper()
	select {
	case got := <-o.received:
		if !bytes.Equal(got, want) {
			o.t.Errorf("%d bytes came, want %d", len(got), len(want))
		}
	default:
		if want != nil {
			o.t.Error("nothing came")
		}
	}
}

// The leader offers a snapshot before sending it. A receiver that then fetches the files itself gets only the manifest through
// Raft.
func TestOffer_Prepared(t *testing.T) {
	t.Parallel()
	p := &preparer{answers: []Preparation{{}, {Known: true, Fetched: 5, Total: 9}, {}, {Ready: true, Total: 9}}}
	o := newOffering(t, answering(p))
	manifest, stream := snapshotStream(t, 3, "files")
	if err := o.install(stream); err != nil {
		t.Fatal(err)
	}
	want, err := snapshot.EncodePrepared(manifest)
	if err != nil {
		t.Fatal(err)
	}
	o.came(want)
	offers := p.got()
	if len(offers) != 4 {
		t.Errorf("%d offers", len(offers))
	}
	for i, got := range offers {
		if i == 2 { // this offer omits the manifest, which the receiver should already have
			manifest = nil
		} else {
			manifest = offers[0].Manifest
		}
		if got.Leader != "leader" || got.Snapshot != "7-9-1" || !bytes.Equal(got.Manifest, manifest) {
			t.Errorf("offer %d of %s, %s, %d bytes", i, got.Leader, got.Snapshot, len(got.Manifest))
		}
	}
}

// A failed offer RPC is retried without aborting the installation.
func TestOffer_RetriesFailedCall(t *testing.T) {
	t.Parallel()
	answer := answering(&preparer{answers: []Preparation{{}, {Ready: true}}})
	asked := 0
	o := newOffering(t, func(ctx context.Context, name string, body []byte) ([]byte, error) {
		if asked++; asked%offerTries != 0 {
			return []byte("{"), nil
		}
		return answer(ctx, name, body)
	})
	_, stream := snapshotStream(t, 3, "files")
	if err := o.install(stream); err != nil || asked != 2*offerTries {
		t.Errorf("%v after %d questions", err, asked)
	}
}

// The whole snapshot is sent to a server that asks for it, to one that does not support snapshot offers, and if the manifest is
// too large for an offer.
func TestOffer_Stream(t *testing.T) {
	t.Parallel()
	_, small := snapshotStream(t, 3, "files")
	huge, large := snapshotStream(t, 25_000, "files")
	if len(huge) <= maxOffer {
		t.Fatalf("a manifest of %d bytes is not too large", len(huge))
	}
	asks := &preparer{answers: []Preparation{{Fetched: 1}, {Stream: true}}}
	never := &preparer{answers: []Preparation{{Ready: true}}}
	for name, c := range map[string]struct {
		service wire.Service
		stream  []byte
	}{
		"it asks for it":         {answering(asks), small},
		"it has no preparer":     {answering(nil), small},
		"it knows no offers":     {wire.Server{}.Serve, small},
		"the manifest is so big": {answering(never), large},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffering(t, c.service)
			if err := o.install(c.stream); err != nil {
				t.Fatal(err)
			}
			o.came(c.stream)
		})
	}
	if n := len(never.got()); n > 0 {
		t.Errorf("it was offered %d times", n)
	}
	t.Run("it is none of the store's", func(t *testing.T) {
		o := newOffering(t, answering(never))
		if err := o.send(strings.NewReader("anything"), 8); err != nil {
			t.Fatal(err)
		}
		o.came([]byte("anything"))
	})
}

// If offering a snapshot fails, nothing reaches the receiver's Raft. The next attempt repeats the offer.
func TestOffer_Fails(t *testing.T) {
	t.Parallel()
	_, stream := snapshotStream(t, 3, "files")
	t.Run("it could not fetch", func(t *testing.T) {
		o := newOffering(t, answering(&preparer{answers: []Preparation{{Fetched: 1}, {Error: "disk full"}}}))
		if err := o.install(stream); err == nil || !strings.Contains(err.Error(), "disk full") {
			t.Errorf("install = %v", err)
		}
		o.came(nil)
	})
	t.Run("another server is there", func(t *testing.T) {
		p := &preparer{answers: []Preparation{{Ready: true}}}
		o := newOffering(t, answeringAs("other", p))
		if err := o.install(stream); err == nil || !strings.Contains(err.Error(), "another server is at its address: other") {
			t.Errorf("install = %v", err)
		}
		o.came(nil)
		if n := len(p.got()); n > 0 {
			t.Errorf("the other one took %d offers for its own", n)
		}
	})
	t.Run("nobody is there", func(t *testing.T) {
		o := newOffering(t, answering(&preparer{answers: []Preparation{{Ready: true}}}))
		o.address = testnode.FreeAddress(t)
		if err := o.install(stream); err == nil {
			t.Error("it was installed")
		}
		o.came(nil)
	})
	t.Run("its answer is none", func(t *testing.T) {
		o := newOffering(t, func(context.Context, string, []byte) ([]byte, error) { return []byte("{"), nil })
		if err := o.install(stream); err == nil {
			t.Error("it was installed")
		}
		o.came(nil)
	})
	t.Run("the stream has no head", func(t *testing.T) {
		o := newOffering(t, answering(&preparer{answers: []Preparation{{Ready: true}}}))
		if err := o.install([]byte("what is this, a snapshot?")); err == nil {
			t.Error("it was installed")
		}
		o.came(nil)
	})
}

// A leader that is deposed or stops abandons its snapshot offer, because the receiver may need hours to fetch the files.
func TestOffer_GivesUp(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(n *Node)
		want error
	}{
		"another leads": {func(n *Node) {
			n.leadership.current.Store(&leadership{leader: "other", changed: make(chan struct{})})
		}, wire.ErrNoLeader},
		"nobody leads": {func(n *Node) { n.leadership.current.Store(&leadership{changed: make(chan struct{})}) }, wire.ErrNoLeader},
		"it ends":      {func(n *Node) { n.end() }, wire.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &preparer{answers: []Preparation{{Fetched: 1, Total: 2}}, asked: make(chan struct{}, 1)}
			o := newOffering(t, answering(p))
			_, stream := snapshotStream(t, 3, "files")
			done := make(chan error)
			go func() { done <- o.install(stream) }()
			<-p.asked
			c.end(o.leader)
			select {
			case err := <-done:
				if !errors.Is(err, c.want) {
					t.Errorf("install = %v, want %v", err, c.want)
				}
			case <-time.After(patience):
				t.Fatal("it waits on")
			}
			o.came(nil)
		})
	}
}

// A malformed snapshot offer is rejected and has no effect.
func TestOffer_ServesOnlyOffers(t *testing.T) {
	p := &preparer{answers: []Preparation{{Ready: true}}}
	for _, body := range []string{"", "{", "[]", `{"leader":7}`} {
		if answer, err := answering(p)(t.Context(), callOffer, []byte(body)); err == nil {
			t.Errorf("%q was answered %s", body, answer)
		}
	}
	if n := len(p.got()); n > 0 {
		t.Errorf("%d offers came through", n)
	}
}

// heldUpTo holds the entries of term 2 up to an index.
type heldUpTo uint64

func (heldUpTo) Horizon() (uint64, error) { return 0, nil }

func (h heldUpTo) Holds(index, term uint64) (bool, error) {
	return index <= uint64(h) && term == 2, nil
}

// A node downloads nothing for a snapshot whose entries it already has. Its download would refuse an older one forever.
func TestOffer_HeldSnapshot(t *testing.T) {
	for id, held := range map[string]bool{"2-9-1": true, "2-10-1": false, "3-9-1": false, "2-9": false} {
		downloads := &preparer{answers: []Preparation{{Known: true}}}
		n := &Node{cfg: Config{Preparer: downloads}, members: &fixedMembers{}, held: heldUpTo(9)}
		got, err := n.serveOffer(t.Context(), Offer{Snapshot: id})
		if err != nil || got.Ready != held || (len(downloads.got()) == 0) != held {
			t.Errorf("offer of %s: got %+v and error %v after %d downloads, want ready without a download: %t", id, got, err, len(downloads.got()), held)
		}
	}
}
