// Package pki issues a CA and node certificates, and writes them to files, for `cairn cert` and `cairn cluster prepare`.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"cairn/cmd/cairn/textfile"
)

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	// nodeLife is the validity period of a node certificate. It is below the 825-day limit of Apple's systems.
	nodeLife = 730 * 24 * time.Hour
	// clockSlack backdates certificates, to tolerate clients whose clocks are behind.
	clockSlack = time.Hour
)

// localNames are in each node's certificate, for clients on the same machine.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// MakeCA creates ca.crt and ca.key in dir. It fails if either exists.
func MakeCA(dir string, now time.Time) (*Issued, error) {
	crt, key := CAFiles(dir)
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Cairn CA " + now.Format(time.DateOnly)},
		NotBefore: now.Add(-clockSlack), NotAfter: now.Add(authorityLife),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	if err := sign(template, nil, crt, key, false); err != nil {
		return nil, err
	}
	return &Issued{Certificate: crt, Key: key, CA: crt, Until: template.NotAfter}, nil
}

// MakeNodeCertificate makes a certificate signed by the CA of a directory. The files are named
// after the first name.
func MakeNodeCertificate(dir string, names []string, now time.Time, renew bool) (*Issued, error) {
	fileName := strings.NewReplacer("*", "_", ":", "-").Replace(names[0])
	return MakeCertificateAt(filepath.Join(dir, fileName), dir, names, now, renew)
}

// MakeCertificateAt makes base.crt and base.key, signed by the CA of a directory.
func MakeCertificateAt(base, dir string, names []string, now time.Time, renew bool) (*Issued, error) {
	caCrt, caKey := CAFiles(dir)
	ca, err := tls.LoadX509KeyPair(caCrt, caKey)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no certificate authority in %s (%w); make one with 'cairn cert ca', or name its directory with --dir", dir, err)
	case err != nil:
		return nil, fmt.Errorf("%s with %s: %w", caCrt, caKey, err)
	case !ca.Leaf.IsCA || now.After(ca.Leaf.NotAfter):
		return nil, fmt.Errorf("%s can't sign: it is not a CA certificate, or has expired", caCrt)
	}

	for _, name := range localNames {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	template := &x509.Certificate{
		NotBefore: now.Add(-clockSlack), NotAfter: now.Add(nodeLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if ca.Leaf.NotAfter.Before(template.NotAfter) {
		template.NotAfter = ca.Leaf.NotAfter
	}
	if len(names[0]) <= 64 { // CommonName is limited to 64 characters and is only informational
		template.Subject.CommonName = names[0]
	}

	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	if err := sign(template, &ca, base+".crt", base+".key", renew); err != nil {
		return nil, err
	}
	return &Issued{Certificate: base + ".crt", Key: base + ".key", CA: caCrt, Names: names, Until: template.NotAfter}, nil
}

// sign writes a new key and its certificate, which is self-signed if by is nil. It uses ECDSA P-256, which all browsers
// and libraries support.
func sign(template *x509.Certificate, by *tls.Certificate, crtFile, keyFile string, replace bool) error {
	for _, file := range []string{crtFile, keyFile} {
		if _, err := os.Lstat(file); err == nil && !replace {
			hint := "move it elsewhere if you want a new CA; certificates of the old one are then no longer valid"
			if by != nil {
				hint = "replace it with --renew"
			}
			return fmt.Errorf("%s exists already; %s", file, hint)
		}
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	parent := template
	signer := any(key)
	if by != nil {
		parent = by.Leaf
		signer = by.PrivateKey
	}

	certificateDER, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := textfile.ReplacePrivate(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})); err != nil {
		return err
	}
	if err := textfile.ReplacePrivate(crtFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificateDER})); err != nil {
		return err
	}
	return os.Chmod(crtFile, 0o644) // the certificate is public, and other users' clients must be able to read it
}

// HostNames validates names and addresses for a certificate and normalizes them.
func HostNames(args []string) ([]string, error) {
	// Allow underscores, which are common in container names.
	profile := idna.New(idna.MapForLookup(), idna.StrictDomainName(false))
	var names []string
	for _, arg := range args {
		name := arg
		if ip := net.ParseIP(strings.Trim(arg, "[]")); ip != nil {
			name = ip.String()
		} else {
			wildcard := ""
			host := arg
			if after, ok := strings.CutPrefix(arg, "*."); ok {
				wildcard = "*."
				host = after
			}
			ascii, err := profile.ToASCII(strings.TrimSuffix(host, "."))
			if err != nil || ascii == "" || strings.ContainsAny(ascii, "/:*,@ ") {
				return nil, fmt.Errorf("%q is not a name such as node-1.example or an address such as 10.0.0.1, without scheme and port", arg)
			}
			name = wildcard + ascii
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Issued describes a new certificate.
type Issued struct {
	Certificate string    `json:"certificate"` // a file path, as are Key and CA
	Key         string    `json:"key"`
	CA          string    `json:"ca"`
	Names       []string  `json:"names,omitzero"`
	Until       time.Time `json:"until"`
}

// CAFiles returns the files of the CA in a directory.
func CAFiles(dir string) (certificate, key string) {
	return filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")
}
