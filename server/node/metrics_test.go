package node

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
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

// ending writes a key and a certificate that expires after the given duration.
func ending(t *testing.T, file string, after time.Duration) *tls.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(after)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	return &c
}
