package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/testutil/socketdir"
)

// pair is a certificate of 127.0.0.1 with its key, as PEM.
func pair(t *testing.T, serial int64) (certificate, key []byte) {
	t.Helper()
	secret, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, secret.Public(), secret)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(secret)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})
}

func put(t *testing.T, file string, content []byte) string {
	t.Helper()
	if err := os.WriteFile(file+".new", content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
	return file
}

// A running node loads a renewed certificate, but only once its key also matches.
func TestCertificate_Renewed(t *testing.T) {
	oldCert, oldKey := pair(t, 1)
	newCert, newKey := pair(t, 2)
	dir := t.TempDir()
	crt, key := put(t, filepath.Join(dir, "crt"), oldCert), put(t, filepath.Join(dir, "key"), oldKey)
	c := defaultConfig()
	c.TLSCert, c.TLSKey = crt, key
	secure, err := secureHTTP(&c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	serial := func() int64 {
		shown, err := secure.GetCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		return shown.Leaf.SerialNumber.Int64()
	}
	for _, step := range []struct {
		about string
		do    func()
		want  int64
	}{
		{"as it began", func() {}, 1},
		{"half of it", func() { put(t, crt, newCert) }, 1},
		{"all of it", func() { put(t, key, newKey) }, 2},
		{"missing", func() { _ = os.Remove(crt) }, 2},
		{"back again", func() { put(t, crt, oldCert); put(t, key, oldKey) }, 1},
	} {
		step.do()
		if got := serial(); got != step.want {
			t.Errorf("%s: certificate %d, want %d", step.about, got, step.want)
		}
	}
	for _, fault := range []Config{
		{TLSKey: key, HTTP: "127.0.0.1:1"}, {TLSCert: "/none", TLSKey: key, HTTP: "127.0.0.1:1"}, {TLSCert: crt, TLSKey: crt, HTTP: "127.0.0.1:1"}, {TLSCert: crt, TLSKey: key, HTTP: "unix:/x"},
	} {
		if _, err := secureHTTP(&fault, slog.New(slog.DiscardHandler)); err == nil || !strings.HasPrefix(err.Error(), "-tls-") {
			t.Errorf("%+v: %v", fault, err)
		}
	}
}

// A load that has failed is retried although the files look the same, as they do after a change of their mode or owner. The
// test changes a key's contents instead, because root can read any file.
func TestCertificate_RetriesFailedLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oldCert, oldKey := pair(t, 1)
		newCert, newKey := pair(t, 2)
		var said strings.Builder
		c := defaultConfig()
		c.TLSCert, c.TLSKey = put(t, filepath.Join(t.TempDir(), "crt"), oldCert), put(t, filepath.Join(t.TempDir(), "key"), oldKey)
		secure, err := secureHTTP(&c, slog.New(slog.NewTextHandler(&said, nil)))
		if err != nil {
			t.Fatal(err)
		}
		expectLater := func(want int64) {
			t.Helper()
			time.Sleep(certificateRetry)
			if shown, err := secure.GetCertificate(nil); err != nil || shown.Leaf.SerialNumber.Int64() != want {
				t.Fatalf("the node does not present certificate %d (%v)", want, err)
			}
		}

		put(t, c.TLSCert, newCert)
		unusable, err := os.Stat(put(t, c.TLSKey, make([]byte, len(newKey))))
		if err != nil {
			t.Fatal(err)
		}
		expectLater(1)
		expectLater(1)
		if err := errors.Join(os.WriteFile(c.TLSKey, newKey, 0o600), os.Chtimes(c.TLSKey, time.Time{}, unusable.ModTime())); err != nil {
			t.Fatal(err)
		}
		expectLater(2)
		if got := strings.Count(said.String(), "can't be used"); got != 2 {
			t.Errorf("the node has logged %d warnings, want one for each of the two failed loads", got)
		}
	})
}

// A node logs a warning when it presents a certificate that has expired.
func TestCertificate_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crt, key := pair(t, 1) // valid for an hour
		var said strings.Builder
		c := defaultConfig()
		c.TLSCert = put(t, filepath.Join(t.TempDir(), "pem"), append(crt, key...))
		secure, err := secureHTTP(&c, slog.New(slog.NewTextHandler(&said, nil)))
		if err != nil {
			t.Fatal(err)
		}
		for _, expired := range []bool{false, true} {
			if _, err := secure.GetCertificate(nil); err != nil || strings.Contains(said.String(), "has expired") != expired {
				t.Errorf("expired %t: %v, %s", expired, err, &said)
			}
			time.Sleep(2 * time.Hour)
		}
	})
}

// A stale socket is replaced, but a socket in use or a regular file is not.
func TestSocket(t *testing.T) {
	path := filepath.Join(socketdir.New(t), "http.sock")
	l, err := listenHTTP("unix://" + path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != socketMode {
		t.Errorf("%v, %v", info, err)
	}
	if _, err := listenSocket(path); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("beside a living one: %v", err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // leaves the socket file behind, as a killed process does
	_ = l.Close()
	if l, err = listenSocket(path); err != nil {
		t.Fatalf("after a dead one: %v", err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	_ = l.Close()
	l = onlyOne(t, path)
	_ = l.Close()
	put(t, path, []byte("text"))
	if _, err := listenSocket(path); err == nil {
		t.Error("a file was taken for a socket")
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "text" {
		t.Errorf("it is %q now, %v", b, err)
	}
}

// A long-held lock on the socket's directory does not prevent startup.
func TestSocket_DirIsHeld(t *testing.T) {
	dir := socketdir.New(t)
	defer lockDir(dir)()
	l, err := listenSocket(filepath.Join(dir, "http.sock"))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}

// onlyOne races many listeners for a stale socket, and returns the single winner.
func onlyOne(t *testing.T, path string) (got net.Listener) {
	t.Helper()
	const many = 20
	listeners, errs := make([]net.Listener, many), make([]error, many)
	var wg sync.WaitGroup
	for i := range many {
		wg.Go(func() { listeners[i], errs[i] = listenSocket(path) })
	}
	wg.Wait()
	for i, l := range listeners {
		switch {
		case errs[i] == nil && got == nil:
			got = l
		case errs[i] == nil:
			t.Fatal("two listen at one socket")
		case !errors.Is(errs[i], syscall.EADDRINUSE):
			t.Fatal(errs[i])
		}
	}
	if got == nil {
		t.Fatal("nobody got it")
	}
	return got
}

// The node warns if its certificate does not cover the address that it advertises to clients.
func TestCertificate_OtherName(t *testing.T) {
	crt, key := pair(t, 1)
	for address, warned := range map[string]bool{"127.0.0.1:7070": false, "node-1.example:7070": true, "https://node-1.example": true, "http://proxy.example": false} {
		c := defaultConfig()
		c.TLSCert, c.AdvertiseHTTP = put(t, filepath.Join(t.TempDir(), "both"), append(crt, key...)), address
		var log strings.Builder
		if _, err := secureHTTP(&c, slog.New(slog.NewTextHandler(&log, nil))); err != nil || strings.Contains(log.String(), "does not have the advertised address") != warned {
			t.Errorf("%s: %s, %v", address, log.String(), err)
		}
	}
}
