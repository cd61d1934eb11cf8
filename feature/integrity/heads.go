package integrity

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/fsm"
	"cairn/internal/nodeid"
	"cairn/proof"
)

const (
	// CallTree is the name of the peer RPC that queries a node's Merkle tree.
	CallTree = "tree"
	// headTime is the timeout for collecting peers' signatures. headGrace is how long to wait for the rest once a
	// majority has signed.
	headTime  = time.Second
	headGrace = 50 * time.Millisecond
)

// question is the request of the CallTree RPC, which asks another node for its Merkle root at a given tree size.
type question struct {
	Log  string `json:"log"`
	Size uint64 `json:"size"`
	Sign bool   `json:"sign,omitzero"` // sign the tree head; otherwise only the root is wanted
}

// opinion is the response of the CallTree RPC: one node's Merkle root, with an optional signature and row checksum.
type opinion struct {
	Program uint32  `json:"program"` // newest cluster version that the node's binary supports
	Root    []byte  `json:"root"`
	Rows    *uint32 `json:"rows,omitempty"` // checksum of the rows of guarded projections; nil = not known
	Note    []byte  `json:"note,omitempty"` // signed head
	Key     []byte  `json:"key,omitempty"`  // public key of the signature
	// RowsWithoutCadence replaces Rows if fsm.RowChecksum.OmitsCadence is set. Release 0.10 does not know it, and then compares only Root.
	RowsWithoutCadence *uint32 `json:"rows_without_cadence,omitempty"`

	server string // the server that answered
}

// Heads returns signed tree heads. This node signs a head first. Then each of the other voters signs it, if its own
// tree has the same root.
type Heads struct {
	machine   *fsm.Machine
	signer    *signer
	voters    Voters
	witnesses *witnesses
	newest    singleflight.Group
	logger    *slog.Logger
}

// Voters sends RPCs to other voters. *cluster.Node implements it.
type Voters interface {
	AskVoters(ctx context.Context, name string, body []byte) (answers <-chan cluster.VoterAnswer, others, voters int, err error)
	AskServer(ctx context.Context, id, name string, body []byte) ([]byte, error)
}

// NewHeads returns the Heads for a server, generating a signing key if memory has none for it. witnessPolicy is a C2SP
// witness policy, or "" for no witnesses. Only Serve and Attest may be called before Connect.
func NewHeads(machine *fsm.Machine, memory SignerMemory, server, witnessPolicy string, logger *slog.Logger) (*Heads, error) {
	signer, err := newSigner(machine, memory, server)
	if err != nil {
		return nil, err
	}
	witnesses, err := newWitnesses(machine, witnessPolicy)
	if err != nil {
		return nil, err
	}
	return &Heads{machine: machine, signer: signer, witnesses: witnesses, logger: logger}, nil
}

// Connect sets the cluster. It is separate from NewHeads because the cluster needs Serve in order to start.
func (h *Heads) Connect(voters Voters) { h.voters = voters }

// Serve handles a CallTree RPC from another node.
func (h *Heads) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	o, err := h.opinion(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(o)
}

// opinion returns this node's response to q, after waiting until it has applied q.Size events.
func (h *Heads) opinion(ctx context.Context, q question) (*opinion, error) {
	if err := h.machine.WaitPosition(ctx, max(q.Size, 1)); err != nil {
		return nil, err
	}
	if log := h.machine.LogID(); log != q.Log {
		return nil, fmt.Errorf("this is a node of log %s, not of %s", log, q.Log)
	}
	o := &opinion{Program: fsm.SupportedVersion}
	if q.Sign {
		head, err := h.signer.sign(ctx, q.Size)
		if err != nil {
			return nil, err
		}
		o.Root = head.Root[:]
		o.Note = head.note
		o.Key = head.key
		return o, nil
	}
	checksum, isKnown := h.machine.RowSum(q.Size)
	switch {
	case isKnown && checksum.OmitsCadence:
		o.RowsWithoutCadence = &checksum.Sum
	case isKnown:
		o.Rows = &checksum.Sum
	}
	v := h.machine.View(0)
	defer v.Close()
	var err error
	o.Root, err = v.Root(q.Size)
	return o, err
}

// Head returns the signed tree head for the first size events, or for all applied events if size is 0. It is signed by
// this node and by the voters that respond in time.
func (h *Heads) Head(ctx context.Context, size uint64) ([]byte, error) {
	if size > 0 { // witnesses only sign the newest head
		head, err := h.gather(ctx, size)
		if err != nil {
			return nil, err
		}
		return head.note, nil
	}
	_, applied := h.machine.Applied()
	for { // concurrent calls share one signing round; retry if its head predates this call's applied position
		result := h.newest.DoChan("", func() (any, error) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*headTime)
			defer cancel()
			return h.witnessed(ctx)
		})
		select {
		case r := <-result:
			if r.Err != nil {
				return nil, r.Err
			}
			if head := r.Val.(*signed); head.Size >= applied {
				return head.note, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Attest returns a text with this node's signature.
func (h *Heads) Attest(text string) (string, error) { return h.signer.attest(text) }

// gather signs a tree head and has the other voters sign it.
func (h *Heads) gather(ctx context.Context, size uint64) (*signed, error) {
	own, err := h.signer.sign(ctx, size)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(question{Log: own.Log, Size: own.Size, Sign: true})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, headTime)
	defer cancel()
	answers, others, voters, err := h.voters.AskVoters(ctx, CallTree, body)
	if err != nil {
		return nil, err
	}
	signatures := map[string][]byte{}
	var grace <-chan time.Time
collect:
	for range others {
		hasMajority := 1+len(signatures) > voters/2 // this node has signed too
		if grace == nil && hasMajority {
			grace = time.After(headGrace)
		}
		select {
		case a := <-answers:
			signature, err := h.cosignature(own, a)
			if err != nil {
				h.logger.Debug("a voter did not sign a tree head", "server", a.Server, "size", own.Size, "error", err)
				continue
			}
			signatures[a.Server] = signature
		case <-grace:
			break collect
		case <-ctx.Done():
			break collect
		}
	}
	own.note = slices.Clone(own.note)
	for _, server := range slices.Sorted(maps.Keys(signatures)) {
		own.note = append(own.note, signatures[server]...)
	}
	return own, nil
}

// witnessed signs the newest tree head, and has the other voters and then the witnesses sign it.
func (h *Heads) witnessed(ctx context.Context) (*signed, error) {
	for try := 1; ; try++ {
		head, err := h.gather(ctx, 0)
		if err != nil {
			return nil, err
		}
		lines, later := h.witnesses.sign(ctx, head, func(url string, err error) {
			h.logger.Warn("a witness has not signed a tree head", "url", url, "size", head.Size, "error", err)
		})
		if later > 0 && try < witnessTries { // a witness has signed a larger head from another node; catch up and retry
			soon, cancel := context.WithTimeout(ctx, headTime)
			err := h.machine.WaitPosition(soon, later)
			cancel()
			if err == nil {
				continue
			}
			h.logger.Warn("a witness has not signed a tree head", "size", head.Size, "error", &laterError{later})
		}
		head.note = slices.Concat(append([][]byte{head.note}, lines...)...)
		return head, nil
	}
}

// cosignature returns the line with the signature of another voter for this node's tree head.
func (h *Heads) cosignature(own *signed, a cluster.VoterAnswer) ([]byte, error) {
	if a.Err != nil {
		return nil, a.Err
	}
	var o opinion
	if err := json.Unmarshal(a.Body, &o); err != nil {
		return nil, err
	}
	key, err := proof.VerifierKey(own.Log, o.Key)
	if err != nil {
		return nil, err
	}
	theirs, err := proof.Open(o.Note, []string{key})
	if err != nil {
		return nil, err
	}
	if theirs.Head != own.Head {
		return nil, errors.New("its tree head differs")
	}
	signature, _ := bytes.CutPrefix(o.Note, []byte(own.Text()+"\n"))
	return signature, h.signer.learn(a.Server, o.Key)
}

// Keys returns the known public keys of all servers that have signed tree heads. It lists them for this log and for its
// ancestors, because clients may still hold receipts from those.
func (h *Heads) Keys(ctx context.Context) (api.Keys, error) {
	if _, err := h.Head(ctx, 0); err != nil { // collecting signatures records the peers' keys
		return api.Keys{}, err
	}
	log := h.machine.LogID()
	list := api.Keys{Log: log, Origin: proof.Origin(log)}
	known := h.signer.keys()
	logs := []string{log}
	for _, a := range slices.Backward(h.machine.Ancestors()) {
		logs = append(logs, a.Log)
	}
	for _, log := range logs {
		for _, server := range slices.Sorted(maps.Keys(known)) {
			key, err := proof.VerifierKey(log, known[server])
			if err != nil {
				return api.Keys{}, err
			}
			list.Keys = append(list.Keys, api.NodeKey{Node: nodeid.Of(server), Server: server, Key: key})
		}
	}
	return list, nil
}
