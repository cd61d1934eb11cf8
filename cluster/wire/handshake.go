package wire

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Every connection between nodes begins with a handshake. Integers are little-endian, and strings have a one-byte
// length prefix.
//
//	dialer → acceptor   ┌──────────┬─────────────┬─────────┬──────────┬────────┬─────────┬──────────┐
//	                    │ magic 6B │ version u16 │ kind u8 │ flags u8 │ log id │ node id │ nonce 16B│
//	                    └──────────┴─────────────┴─────────┴──────────┴────────┴─────────┴──────────┘
//	acceptor → dialer   ┌──────────┬─────────────┬───────────┬─────────┬──────────┬──────────┐
//	                    │ magic 6B │ version u16 │ status u8 │ message │ nonce 16B│ proof 32B│
//	                    └──────────┴─────────────┴───────────┴─────────┴──────────┴──────────┘
//	only with a secret:
//	dialer → acceptor   │ proof 32B │
//	acceptor → dialer   │ status u8 │
//
// The log ID is empty until the log exists. The node ID identifies the peer that the dialer expects, or is empty for
// any peer. Any other node rejects the connection. This check is needed because Raft messages do not identify their
// receiver: a node that returned at its old address with a wiped disk and a new ID would otherwise be counted, and
// would vote, as the voter it used to be.
//
// Flag bit 0 indicates that the dialer has a secret. A proof is an HMAC-SHA256, keyed with the secret, over the
// sender's role, the dialer's whole message and both nonces. Each side thus proves that it knows the secret without
// revealing it, and proofs cannot be replayed. Without a secret the proof is all zeros.
//
// Nodes with a secret run the handshake inside TLS (tls.go). Nodes that predate cluster version 3 send it, and all
// later traffic, unencrypted.
const (
	helloMagic      = "CAIRN\x00"
	protocolVersion = 1

	helloHead  = len(helloMagic) + 2 + 1 + 1
	replyHead  = len(helloMagic) + 2 + 1
	nonceSize  = 16
	flagSecret = 1

	statusOK      = 0
	statusRefused = 1
	statusTaken   = 2 // response to the dialer's proof: the acceptor has meanwhile been bound to another log
	statusJoined  = 3 // like statusRefused; sets PastError.Joined
)

// connKind identifies the protocol that a connection carries after the handshake.
type connKind byte

const (
	connRaft connKind = 1 // the Raft library's wire protocol
	connPeer connKind = 2 // peer RPCs over HTTP/1.1; see call.go
)

// errRefused means that the other side does not accept this connection.
var errRefused = errors.New("connection refused by the other node")

// Connection failures that require an operator to fix the configuration.
var (
	errOtherSecret = fmt.Errorf("%w: the other node has another cluster secret", errRefused)
	errUntrusted   = fmt.Errorf("%w: -node-ca does not allow its certificate", errRefused)
)

// PastError means that this node's log has been superseded: the peer has a newer log, created from this one by a
// restore or recovery.
type PastError struct {
	Log    string
	Joined bool // a majority of the intended voters have joined the newer log, and have a leader
}

func (e *PastError) Error() string {
	return fmt.Sprintf("it has log %s, which continues the log of this node", e.Log)
}

func (e *PastError) Unwrap() error { return errRefused }

const continues = " continues your log" // follows the acceptor's log ID in a rejection that the dialer parses as a PastError

// identity holds one side's parameters for the connection handshake.
type identity struct {
	logID string
	// past reports whether logID is an ancestor of this node's log, from which it was restored or recovered.
	past   func(logID string) bool
	joined func() bool // see PastError.Joined; may be nil
	secret []byte
	node   string // the acceptor's own ID, or the ID that the dialer expects to reach
	pinned string // the acceptor's ID according to Options.Pinned, which it also accepts
	// bind assigns the dialer's log ID to an acceptor that has none.
	bind func(logID string) error
	// encrypted means that an acceptor with a secret accepts only encrypted connections.
	encrypted bool
}

func proof(secret []byte, who string, hello, nonce []byte) []byte {
	if len(secret) == 0 {
		return make([]byte, sha256.Size)
	}
	mac := hmac.New(sha256.New, secret)
	for _, b := range [][]byte{[]byte(who), hello, nonce} {
		mac.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(b))))
		mac.Write(b)
	}
	return mac.Sum(nil)
}

const (
	proofDialer   = "cairn dialer"
	proofAcceptor = "cairn acceptor"
)

// dialHello performs the dialer's side of the handshake. The caller must set a deadline.
func dialHello(conn io.ReadWriter, kind connKind, id identity) error {
	hello := append([]byte(helloMagic), 0, 0, byte(kind), 0)
	binary.LittleEndian.PutUint16(hello[len(helloMagic):], protocolVersion)
	if len(id.secret) > 0 {
		hello[helloHead-1] = flagSecret
	}
	hello = append(append(hello, byte(len(id.logID))), id.logID...)
	hello = append(append(hello, byte(len(id.node))), id.node...)
	hello = appendNonce(hello)
	if _, err := conn.Write(hello); err != nil {
		return fmt.Errorf("send hello: %w", err)
	}

	head := make([]byte, replyHead)
	if _, err := io.ReadFull(conn, head); err != nil {
		return fmt.Errorf("read the answer to hello: %w", err)
	}
	if err := checkMagic(head); err != nil {
		return err
	}
	message, err := readText(conn)
	if err != nil {
		return fmt.Errorf("read the answer to hello: %w", err)
	}
	if log, past := strings.CutSuffix(message, continues); past {
		return &PastError{log, head[replyHead-1] == statusJoined}
	}
	if head[replyHead-1] != statusOK {
		return fmt.Errorf("%w: %s", errRefused, message)
	}

	tail := make([]byte, nonceSize+sha256.Size)
	if _, err := io.ReadFull(conn, tail); err != nil {
		return fmt.Errorf("read the answer to hello: %w", err)
	}
	nonce, theirs := tail[:nonceSize], tail[nonceSize:]
	if !hmac.Equal(theirs, proof(id.secret, proofAcceptor, hello, nonce)) {
		return errOtherSecret
	}
	if len(id.secret) == 0 {
		return nil
	}

	if _, err := conn.Write(proof(id.secret, proofDialer, hello, nonce)); err != nil {
		return fmt.Errorf("send proof: %w", err)
	}
	var status [1]byte
	if _, err := io.ReadFull(conn, status[:]); err != nil {
		return fmt.Errorf("read the answer to the proof: %w", err)
	}
	switch status[0] {
	case statusOK:
		return nil
	case statusTaken:
		return fmt.Errorf("%w: it has just been bound to another log", errRefused)
	default:
		return fmt.Errorf("%w: it has another cluster secret", errRefused)
	}
}

// acceptHello performs the acceptor's side of the handshake and returns the connection's kind. The caller must set a
// deadline and close the connection on error. A node without a log ID adopts the dialer's before it accepts the
// connection.
func acceptHello(conn io.ReadWriter, id identity) (connKind, error) {
	var all bytes.Buffer // the whole hello message, which the HMAC proof covers
	in := io.TeeReader(conn, &all)
	head := make([]byte, helloHead)
	if _, err := io.ReadFull(in, head); err != nil {
		return 0, fmt.Errorf("read hello: %w", err)
	}
	if !bytes.HasPrefix(head, []byte(helloMagic)) {
		return 0, errors.New("read hello: not a Cairn node")
	}
	logID, logErr := readText(in)
	node, nodeErr := readText(in)
	_, nonceErr := io.ReadFull(in, make([]byte, nonceSize))
	if err := cmp.Or(logErr, nodeErr, nonceErr); err != nil {
		return 0, fmt.Errorf("read hello: %w", err)
	}
	if err := checkMagic(head); err != nil {
		return 0, refuse(conn, err.Error()) // reject only after reading the whole hello: closing with unread bytes would discard the response
	}

	kind := connKind(head[helloHead-2])
	dialerHasSecret := head[helloHead-1] == flagSecret
	isOtherLog := logID != "" && id.logID != "" && logID != id.logID
	switch {
	case kind != connRaft && kind != connPeer:
		return 0, refuse(conn, fmt.Sprintf("connections of kind %d are unknown", kind))
	case isOtherLog && id.past != nil && id.past(logID):
		if id.joined != nil && id.joined() {
			return 0, refuseWith(conn, statusJoined, id.logID+continues)
		}
		return 0, refuse(conn, id.logID+continues)
	case isOtherLog:
		return 0, refuse(conn, fmt.Sprintf("it belongs to log %s, you belong to log %s", id.logID, logID))
	case node != "" && node != id.node && node != id.pinned:
		return 0, refuse(conn, fmt.Sprintf("it is node %s, you expect %s", id.node, node))
	case dialerHasSecret && len(id.secret) == 0:
		return 0, refuse(conn, "it has no cluster secret")
	case !dialerHasSecret && len(id.secret) > 0:
		return 0, refuse(conn, "it requires a cluster secret")
	case dialerHasSecret && id.encrypted:
		return 0, refuse(conn, "it accepts only encrypted connections: your Cairn release is too old for this cluster")
	}

	bind := func() error { return nil }
	if id.logID == "" && logID != "" && id.bind != nil {
		bind = func() error { return id.bind(logID) }
	}
	return kind, acceptProof(conn, id.secret, all.Bytes(), bind)
}

// acceptProof completes the handshake after a valid hello by exchanging HMAC proofs. It calls bind once the dialer has
// proved that it knows the secret, or immediately if there is no secret.
func acceptProof(conn io.ReadWriter, secret, hello []byte, bind func() error) error {
	if len(secret) == 0 {
		if err := bind(); err != nil {
			return refuse(conn, err.Error())
		}
	}

	reply := appendReply(nil, statusOK, "")
	reply = appendNonce(reply)
	nonce := reply[len(reply)-nonceSize:]
	reply = append(reply, proof(secret, proofAcceptor, hello, nonce)...)
	if _, err := conn.Write(reply); err != nil {
		return fmt.Errorf("answer hello: %w", err)
	}
	if len(secret) == 0 {
		return nil
	}

	theirs := make([]byte, sha256.Size)
	if _, err := io.ReadFull(conn, theirs); err != nil {
		return fmt.Errorf("read proof: %w", err)
	}

	// After a rejection, its cause matters more than a failure to send the status.
	if !hmac.Equal(theirs, proof(secret, proofDialer, hello, nonce)) {
		_, _ = conn.Write([]byte{statusRefused})
		return errors.New("the other node has another cluster secret")
	}
	if err := bind(); err != nil {
		_, _ = conn.Write([]byte{statusTaken})
		return err
	}
	_, err := conn.Write([]byte{statusOK})
	return err
}

// refuse sends the reason for a rejection to the dialer, and returns it as an error.
func refuse(conn io.Writer, why string) error { return refuseWith(conn, statusRefused, why) }

func refuseWith(conn io.Writer, status byte, why string) error {
	if _, err := conn.Write(appendReply(nil, status, why)); err != nil {
		return fmt.Errorf("refuse (%s): %w", why, err)
	}
	return fmt.Errorf("refused: %s", why)
}

func appendReply(dst []byte, status byte, message string) []byte {
	message = message[:min(len(message), 255)]
	dst = append(dst, helloMagic...)
	dst = binary.LittleEndian.AppendUint16(dst, protocolVersion)
	dst = append(dst, status, byte(len(message)))
	return append(dst, message...)
}

func appendNonce(dst []byte) []byte {
	var nonce [nonceSize]byte
	_, _ = rand.Read(nonce[:]) // never fails: crypto/rand crashes the process instead
	return append(dst, nonce[:]...)
}

func readText(r io.Reader) (string, error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", err
	}
	b := make([]byte, n[0])
	_, err := io.ReadFull(r, b)
	return string(b), err
}

// checkMagic returns nil if the other side is a node with the same protocol.
func checkMagic(head []byte) error {
	if !bytes.HasPrefix(head, []byte(helloMagic)) {
		return errors.New("the other side is not a Cairn node")
	}
	if v := binary.LittleEndian.Uint16(head[len(helloMagic):]); v != protocolVersion {
		return fmt.Errorf("the other node speaks protocol %d, this one %d", v, protocolVersion)
	}
	return nil
}
