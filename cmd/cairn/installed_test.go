package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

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
			if got, err := (&app{settings: "node.env", stderr: t.Output()}).target(); err != nil || !got.chosen {
				t.Fatalf("the node was not found: %v", err)
			}
			cases := map[string]bool{"cluster status": true, "cluster status --token mine": false, "streams": false}
			if strings.Contains(machine, "=") {
				cases["cluster status --ca ca.crt --node "+s.URL] = false
			}
			for line, want := range cases {
				var out bytes.Buffer
				err := (&app{settings: "node.env"}).run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &out)
				if got := operator.Load(); err != nil || got != want {
					t.Errorf("%s: used the secret: %t, want %t; %v", line, got, want, err)
				}
			}
		})
	}
}
