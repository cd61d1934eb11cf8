package node

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cairn/cluster"
	"cairn/cluster/wire"
	"cairn/httpapi"
)

// The metric reports the earlier expiry of the client and peer certificates.
func TestNode_CertificateExpiry(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peer.pem")
	soon, late := ending(t, file, time.Hour), ending(t, file+".late", 2*time.Hour)
	secure := func(c *tls.Certificate) *tls.Config {
		return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c, nil }}
	}
	files := func(name string) cluster.Config {
		return cluster.Config{Certificates: wire.CertificateFiles{Cert: name, Key: name}}
	}
	for _, tt := range []struct {
		about string
		o     Options
		want  *tls.Certificate // nil if the metric is zero
	}{
		{"clients alone", Options{API: httpapi.Options{TLS: secure(late)}}, late},
		{"nodes alone", Options{Cluster: files(file)}, soon},
		{"that of nodes ends first", Options{API: httpapi.Options{TLS: secure(late)}, Cluster: files(file)}, soon},
		{"that of clients ends first", Options{API: httpapi.Options{TLS: secure(soon)}, Cluster: files(file + ".late")}, soon},
		{"one can't be read", Options{API: httpapi.Options{TLS: secure(soon)}, Cluster: files("none")}, nil},
	} {
		want := 0.0
		if tt.want != nil {
			want = float64(tt.want.Leaf.NotAfter.Unix())
		}
		if got := (&Node{options: &tt.o}).certificateExpiry(); got != want {
			t.Errorf("%s: %v, want %v", tt.about, got, want)
		}
	}
}

// The metric also covers the chain and the CA that has issued it, but no other CA in the same file.
func TestNode_CertificateExpiryOfIssuers(t *testing.T) {
	const day = 24 * time.Hour
	root := issue(t, "root", 30*day, nil)
	intermediate := issue(t, "intermediate", 60*day, root)
	shortIntermediate := issue(t, "intermediate", day, root)
	retired := issue(t, "root", time.Hour, nil) // the same name, but another key
	leaf := issue(t, "leaf", 90*day, intermediate)
	for name, tt := range map[string]struct {
		chain, bundle []*tls.Certificate
		want          *tls.Certificate
	}{
		"no CA file":            {[]*tls.Certificate{leaf, intermediate}, nil, intermediate},
		"the CA ends first":     {[]*tls.Certificate{leaf, intermediate}, []*tls.Certificate{root}, root},
		"the chain ends first":  {[]*tls.Certificate{issue(t, "leaf", 90*day, shortIntermediate), shortIntermediate}, []*tls.Certificate{root}, shortIntermediate},
		"a retired CA is there": {[]*tls.Certificate{leaf, intermediate}, []*tls.Certificate{retired, root}, root},
		"only an unrelated CA":  {[]*tls.Certificate{leaf}, []*tls.Certificate{retired}, leaf},
	} {
		files := wire.CertificateFiles{Cert: writePEM(t, tt.chain), CA: "absent"}
		files.Key = files.Cert
		if tt.bundle != nil {
			files.CA = writePEM(t, tt.bundle)
		}
		secure := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c, err := tls.LoadX509KeyPair(files.Cert, files.Key)
			return &c, err
		}}
		for use, o := range map[string]*Options{
			"clients": {API: httpapi.Options{TLS: secure}, ClientCA: files.CA},
			"nodes":   {Cluster: cluster.Config{Certificates: files}},
		} {
			if got := (&Node{options: o}).certificateExpires(); !got.Equal(tt.want.Leaf.NotAfter) {
				t.Errorf("%s, for %s: expiry = %s, want %s", name, use, got, tt.want.Leaf.NotAfter)
			}
		}
	}
}

// issue returns a CA certificate that expires after the given duration. It is self-signed if issuer is nil.
func issue(t *testing.T, name string, after time.Duration, issuer *tls.Certificate) *tls.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(after), IsCA: true, BasicConstraintsValid: true}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, Leaf: parsed, PrivateKey: private}
}

// writePEM returns a new file with the certificates and the key of the first.
func writePEM(t *testing.T, certificates []*tls.Certificate) string {
	t.Helper()
	key, err := x509.MarshalPKCS8PrivateKey(certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, c := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})...)
	}
	file := filepath.Join(t.TempDir(), "certificates.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// ending writes a key and a certificate that expires after the given duration.
func ending(t *testing.T, file string, after time.Duration) *tls.Certificate {
	t.Helper()
	c := issue(t, "node", after, nil)
	if err := os.Rename(writePEM(t, []*tls.Certificate{c}), file); err != nil {
		t.Fatal(err)
	}
	return c
}
