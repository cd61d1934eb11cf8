package proof

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	tlogproof "github.com/transparency-dev/formats/proof"
	"github.com/transparency-dev/merkle/proof"
	"github.com/transparency-dev/merkle/rfc6962"

	"cairn/client/api"
	"cairn/event"
	eventlog "cairn/log"
)

// Receipt is a self-contained proof of one event that can be verified offline. It holds the event's stored record, a
// signed tree head, and the inclusion proof that links them. It is encoded as a C2SP tlog-proof with the record as
// extra data. Nodes create receipts in httpapi/proofs/receipt.go.
type Receipt struct {
	Position uint64
	Record   api.Record
	Hashes   [][]byte // Merkle inclusion proof
	Head     []byte   // signed tree head
}

// Marshal returns the receipt as text.
func (r *Receipt) Marshal() ([]byte, error) {
	extra, err := json.Marshal(r.Record)
	if err != nil {
		return nil, err
	}
	p := tlogproof.TLogProof{Index: r.Position - 1, Checkpoint: r.Head, ExtraData: extra}
	for _, h := range r.Hashes {
		p.Hashes = append(p.Hashes, [sha256.Size]byte(h))
	}
	return p.Marshal(), nil
}

// ParseReceipt parses a receipt without verifying it; call Check for that. It does not use the C2SP library's parser,
// which limits lines to 64 KiB, because an event may be larger.
//
// The lines of a receipt are the format identifier, "extra" with the record, "index" with the position minus 1, and one
// line for each hash. The signed tree head follows after an empty line.
func ParseReceipt(text []byte) (*Receipt, error) {
	bad := func(what string) (*Receipt, error) { return nil, fmt.Errorf("this is not a receipt: %s", what) }
	proofText, head, _ := bytes.Cut(text, []byte("\n\n"))
	lines := bytes.Split(proofText, []byte("\n"))
	if len(lines) < 3 || string(lines[0]) != "c2sp.org/tlog-proof@v1" {
		return bad("it does not begin like a C2SP tlog-proof with extra data")
	}
	r := &Receipt{Head: head}
	extra, ok := bytes.CutPrefix(lines[1], []byte("extra "))
	record, err := base64.StdEncoding.DecodeString(string(extra))
	if !ok || err != nil || json.Unmarshal(record, &r.Record) != nil || len(r.Record.Header) == 0 {
		return bad("it contains no event")
	}
	index, ok := bytes.CutPrefix(lines[2], []byte("index "))
	n, err := strconv.ParseUint(string(index), 10, 63)
	if !ok || err != nil {
		return bad("it has no valid index")
	}
	r.Position = n + 1
	for _, line := range lines[3:] {
		h, err := base64.StdEncoding.DecodeString(string(line))
		if err != nil || len(h) != sha256.Size {
			return bad("one of its hashes is invalid")
		}
		r.Hashes = append(r.Hashes, h)
	}
	return r, nil
}

// Check verifies the receipt against the trusted keys and returns its tree head. It verifies the signature, the
// inclusion proof and the payload's digest. An erased event has no payload to verify; use Event to find out whether it
// is erased.
func (r *Receipt) Check(keys []string) (Opened, error) {
	head, err := Open(r.Head, keys)
	if err != nil {
		return Opened{}, fmt.Errorf("the head in the receipt: %w", err)
	}
	if r.Position > head.Size {
		return Opened{}, errors.New("the head in the receipt is older than the event")
	}
	leaf := rfc6962.DefaultHasher.HashLeaf(r.Record.Header)
	in := api.Inclusion{Position: r.Position, Size: head.Size, LeafHash: leaf, Hashes: r.Hashes}
	if err := CheckInclusion(&in, head.Root); err != nil {
		return Opened{}, err
	}
	_, err = r.Event()
	return head, err
}

// Event returns the event that the receipt is about. Without Check, nothing proves that it is in
// the log.
func (r *Receipt) Event() (event.Event, error) { return EventOf(r.Position, &r.Record) }

// EventOf decodes the stored record of the event at position. It fails if the payload does not match the digest in the
// record's header. If the payload is missing, the event has Erased set.
func EventOf(position uint64, r *api.Record) (event.Event, error) {
	record := eventlog.Record{Header: r.Header, Payload: r.Payload}
	copy(record.Salt[:], r.Salt)
	e, err := record.Event()
	if err == nil && e.Position != position {
		err = fmt.Errorf("the record is that of position %d", e.Position)
	}
	if err != nil {
		return e, fmt.Errorf("the record at position %d is not what was appended: %w", position, err)
	}
	return e, nil
}

// CheckInclusion verifies an inclusion proof against the root of a tree.
func CheckInclusion(i *api.Inclusion, root [sha256.Size]byte) error {
	if i.Position == 0 {
		return errors.New("there is no event at position 0")
	}
	if err := proof.VerifyInclusion(rfc6962.DefaultHasher, i.Position-1, i.Size, i.LeafHash, i.Hashes, root[:]); err != nil {
		return fmt.Errorf("the event at position %d is not proved to be among the first %d", i.Position, i.Size)
	}
	return nil
}

// CheckConsistency verifies a Merkle consistency proof that the log at head from is a prefix of the log at head to.
func CheckConsistency(from, to Head, hashes [][]byte) error {
	if from.Log != to.Log {
		return fmt.Errorf("log %s is not log %s", to.Log, from.Log)
	}
	if err := proof.VerifyConsistency(rfc6962.DefaultHasher, from.Size, to.Size, hashes, from.Root[:], to.Root[:]); err != nil {
		return fmt.Errorf("the first %d events are not proved to be unchanged in the first %d", from.Size, to.Size)
	}
	return nil
}
