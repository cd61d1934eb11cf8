package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/fsm/access"
)

func TestInstalledNode(t *testing.T) {
	for _, machine := range []string{"db1.invalid=127.0.0.1", "db1.invalid"} { // the second certificate lacks the listen address
		t.Run(machine, func(t *testing.T) {
			preparing(t)
			must(t, "cluster", "prepare", machine)
			t.Chdir("prod/db1.invalid")
			pair, err := tls.LoadX509KeyPair("node.crt", "node.key")
			if err != nil {
				t.Fatal(err)
			}
			var operator atomic.Bool
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				operator.Store(access.IsOperator(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")))
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintln(w, `{"log":"installed","members":[],"streams":[]}`)
			}))
			s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
			s.StartTLS()
			defer s.Close()
			settings := strings.ReplaceAll(readText(t, "node.env"), "/etc/cairn/", "") + "CAIRN_HTTP=" + s.Listener.Addr().String()
			if err := os.WriteFile("node.env", []byte(settings), 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := (&cli.App{SettingsFile: "node.env", Stderr: t.Output()}).Target(); err != nil || !got.Explicit {
				t.Fatalf("the node was not found: %v", err)
			}
			cases := map[string]bool{"cluster status": true, "cluster status --token mine": false, "streams": false}
			if strings.Contains(machine, "=") {
				cases["cluster status --ca ca.crt --node "+s.URL] = false
			}
			for line, want := range cases {
				var out bytes.Buffer
				err := execute(t.Context(), &cli.App{SettingsFile: "node.env"}, strings.Fields(line), strings.NewReader(""), &out, &out)
				if got := operator.Load(); err != nil || got != want {
					t.Errorf("%s: used the secret: %t, want %t; %v", line, got, want, err)
				}
			}

			// A container has the settings in its environment, listens on all addresses, and may lack a ca.crt.
			for name, value := range cli.ReadSettings([]byte(settings)) {
				t.Setenv(name, value)
			}
			t.Setenv("CAIRN_HTTP", strings.Replace(s.Listener.Addr().String(), "127.0.0.1", "0.0.0.0", 1))
			for _, removed := range []string{"node.env", "ca.crt"} {
				if err := os.Remove(removed); err != nil {
					t.Fatal(err)
				}
				operator.Store(false)
				err := execute(t.Context(), &cli.App{SettingsFile: "node.env"}, []string{"cluster", "status"}, strings.NewReader(""), t.Output(), t.Output())
				if err != nil || !operator.Load() {
					t.Errorf("without %s: used the secret: %t, want true; %v", removed, operator.Load(), err)
				}
			}
		})
	}
}

// The certificate of a pod may name neither localhost nor the pod. The node rejects the certified name as Host, and
// 'cairn cluster drill' opens its own connections.
func TestInstalledNode_ForeignCertificate(t *testing.T) {
	n := newTestNode(t)
	preparing(t)
	must(t, "cluster", "prepare", "db1.invalid")
	t.Chdir("prod/db1.invalid")
	pair, err := tls.LoadX509KeyPair("node.crt", "node.key")
	if err != nil {
		t.Fatal(err)
	}
	leaf := &x509.Certificate{DNSNames: []string{"service.invalid"}, NotAfter: pair.Leaf.NotAfter}
	der, err := x509.CreateCertificate(rand.Reader, leaf, leaf, pair.Leaf.PublicKey, pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("pod.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(n.events()) > 100 {
			interrupt()
		}
		n.ServeHTTP(w, r)
	}))
	s.EnableHTTP2 = true
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: pair.PrivateKey}}}
	s.StartTLS()
	defer s.Close()
	t.Setenv("CAIRN_NODE", "")
	t.Setenv("CAIRN_HTTP", s.Listener.Addr().String())
	t.Setenv("CAIRN_ADVERTISE", "pod-0.invalid")
	t.Setenv("CAIRN_TLS_CERT", "pod.crt")
	t.Setenv("CAIRN_TLS_KEY", "node.key")

	app := &cli.App{SettingsFile: "missing.env"}
	var out lockedText
	args := []string{"cluster", "drill", "--pin", "--rate", "400", "--time", "1m", "--report", filepath.Join(t.TempDir(), "report.html")}
	if err := execute(ctx, app, args, strings.NewReader(""), &out, &out); err != nil {
		t.Fatalf("drill: %v\n%s", err, &out.text)
	}
	if _, got := app.Resolved.Route("pod-1.invalid:7070"); got != "service.invalid" {
		t.Errorf("another member is verified as %s, want service.invalid", got)
	}
}
