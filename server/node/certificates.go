package node

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"time"
)

// certificateExpiry returns the earliest certificate expiry in Unix seconds, or 0 if it is unknown.
func (n *Node) certificateExpiry() float64 { return float64(max(0, n.certificateExpires().Unix())) }

// certificateExpires returns when the first of the node's certificates, their chains or their CAs expires. It is zero if the
// node has none, or can't read one.
func (n *Node) certificateExpires() time.Time {
	var dates []time.Time
	if secure := n.options.API.TLS; secure != nil {
		c, err := secure.GetCertificate(&tls.ClientHelloInfo{})
		if err != nil {
			return time.Time{}
		}
		dates = append(dates, chainExpires(c, n.options.ClientCA))
	}
	if files := n.options.Cluster.Certificates; files.Cert != "" {
		c, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		if err != nil {
			return time.Time{}
		}
		dates = append(dates, chainExpires(&c, files.CA))
	}
	if len(dates) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(dates, time.Time.Compare)
}

// chainExpires returns the earliest expiry in c's chain and of its CA in caFile, or zero if the chain cannot be parsed.
func chainExpires(c *tls.Certificate, caFile string) time.Time {
	bundle, _ := os.ReadFile(caFile) // the CA may be known only to the other side
	var dates []time.Time
	for _, der := range c.Certificate {
		link, err := x509.ParseCertificate(der)
		if err != nil {
			return time.Time{}
		}
		dates = append(dates, link.NotAfter)
		if until := issuerExpires(link, bundle); !until.IsZero() {
			dates = append(dates, until)
		}
	}
	return slices.MinFunc(dates, time.Time.Compare)
}

// issuerExpires returns when the CA in a PEM bundle that has signed c expires, or zero if there is none. Other CAs do not
// count, because a bundle keeps the old one during a rotation. If the CA was renewed with the same key, its latest date counts.
func issuerExpires(c *x509.Certificate, bundle []byte) (latest time.Time) {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if !bytes.Contains(block.Bytes, c.RawIssuer) { // every status request gets here, so avoid parsing a large bundle
			continue
		}
		ca, err := x509.ParseCertificate(block.Bytes)
		if err == nil && ca.NotAfter.After(latest) && c.CheckSignatureFrom(ca) == nil {
			latest = ca.NotAfter
		}
	}
	return latest
}
