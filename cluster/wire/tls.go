package wire

import (
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"strings"
	"syscall"
	"time"
)

// With a cluster secret, connections between nodes use mutual TLS 1.3. A CA key is derived from the secret, and each
// process signs its own certificate with it. Operators can use certificates from their own PKI instead
// (certificates.go).
//
// The server name (SNI) is not a host name. It identifies the secret, because several are valid during a rotation, and
// the kind of certificate that the dialer accepts.
//
// The handshake in handshake.go then runs inside TLS, with proofs bound to the TLS session. A certificate from the
// organization's CA alone is therefore not enough to join the cluster.
const (
	tlsRecord  = 0x16 // first byte of a connection that begins with TLS
	bySecret   = ".secret.cairn"
	byNodeCA   = ".ca.cairn"
	helloLabel = "EXPORTER-cairn-hello"
)

// ErrPlain means that the connection ended when TLS began. A node does that if it has no secret, or does not support
// encrypted connections. A node that stops and a firewall that resets the connection look the same.
var ErrPlain = errors.New("the connection ended during the TLS handshake: if this persists, the other node has no cluster secret, or runs an older release")

// identityCard holds this process's TLS certificate and the trusted CA for one cluster secret.
type identityCard struct {
	cert  tls.Certificate
	roots *x509.CertPool
}

// issue signs a certificate for this process. Its validity period is unlimited, so that a node with a wrong clock can
// still connect.
func (k *key) issue() error {
	signer := ed25519.NewKeyFromSeed(k.Seed)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "cairn secret " + k.Name},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, signer.Public(), signer)
	if err != nil {
		return fmt.Errorf("make the CA of a secret: %w", err)
	}
	if ca, err = x509.ParseCertificate(der); err != nil {
		return fmt.Errorf("make the CA of a secret: %w", err)
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	own := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(public[:16]), Subject: pkix.Name{CommonName: "cairn node"},
		NotBefore: ca.NotBefore, NotAfter: ca.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	if der, err = x509.CreateCertificate(rand.Reader, own, ca, public, signer); err != nil {
		return fmt.Errorf("make a certificate: %w", err)
	}
	k.own = identityCard{cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, roots: x509.NewCertPool()}
	k.own.roots.AddCert(ca)
	return nil
}

// config returns the TLS settings shared by dialer and acceptor. Verification fails with otherwise unless the peer's
// certificate chains to roots. Host names are not verified, because nodes can move and the inner handshake checks the
// node ID.
func config(roots *x509.CertPool, otherwise error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert, ClientCAs: roots, // VerifyConnection verifies for both sides
		VerifyConnection: func(s tls.ConnectionState) error {
			o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
			for _, c := range s.PeerCertificates[1:] {
				o.Intermediates.AddCert(c)
			}
			if _, err := s.PeerCertificates[0].Verify(o); err != nil {
				return fmt.Errorf("%w (%w)", otherwise, err)
			}
			return nil
		},
	}
}

// config returns TLS settings that trust the CA in demanded or, if that is nil, the CA derived from this key.
func (k *key) config(demanded *x509.CertPool) *tls.Config {
	if demanded != nil {
		return config(demanded, errUntrusted)
	}
	return config(k.own.roots, errOtherSecret)
}

// dialTLS performs the client TLS handshake. It also returns the session-bound secret for the inner handshake.
func (n *tcpNetwork) dialTLS(ctx context.Context, raw net.Conn, k *key) (net.Conn, []byte, error) {
	pkiCert, roots := n.certificates.load()
	c := k.config(roots)
	c.ServerName = k.Name + bySecret
	if roots != nil {
		c.ServerName = k.Name + byNodeCA
	}
	c.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if err := raw.SetDeadline(time.Now().Add(helloFinish)); err != nil { // the peer has responded
			return nil, err
		}
		if pkiCert != nil && asked.SupportsCertificate(&k.own.cert) != nil {
			return pkiCert, nil
		}
		return &k.own.cert, nil
	}
	conn := tls.Client(raw, c)
	err := conn.HandshakeContext(ctx)
	switch {
	case err == nil:
	case errors.Is(err, errRefused):
		return nil, nil, err
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return nil, nil, ErrPlain
	default:
		return nil, nil, fmt.Errorf("encrypt: %w", err)
	}
	secret, err := k.bound(conn)
	return conn, secret, err
}

// acceptTLS performs the server TLS handshake. It also returns the selected key and the session-bound secret for the
// inner handshake.
func (n *tcpNetwork) acceptTLS(ctx context.Context, raw net.Conn) (net.Conn, *key, []byte, error) {
	var k *key
	conn := tls.Server(raw, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		name, certKind, _ := strings.Cut(h.ServerName, ".")
		k = n.opts.Keys.named(name)
		if k == nil {
			k = n.opts.Keys.current() // unknown key: present our certificate anyway, so that the dialer reports a secret mismatch
		}
		pkiCert, roots := n.certificates.load()
		c := k.config(roots)
		c.Certificates = []tls.Certificate{k.own.cert}
		if pkiCert != nil && "."+certKind == byNodeCA {
			c.Certificates[0] = *pkiCert
		}
		return c, raw.SetDeadline(time.Now().Add(helloFinish))
	}})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, nil, nil, fmt.Errorf("encrypt: %w", err)
	}
	secret, err := k.bound(conn)
	return conn, k, secret, err
}

// bound derives a secret from the cluster key and the TLS session (channel binding). Only the two ends of this
// connection can compute it, and only if both know the cluster secret.
func (k *key) bound(conn *tls.Conn) ([]byte, error) {
	state := conn.ConnectionState()
	material, err := state.ExportKeyingMaterial(helloLabel, nil, sha256.Size)
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, k.Seed, material, "cairn hello v1", sha256.Size)
}
