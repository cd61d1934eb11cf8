package client

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		c, err := New(Config{Nodes: []string{"localhost:1"}, TokenSource: TokenFile(path)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.request(t.Context(), "GET", "http://localhost:1", "/", nil); err == nil {
			t.Error("there is no file yet")
		}
		for _, step := range [][2]string{{"first\n", "first"}, {"", "first"}, {"second", "second"}} {
			if err := os.WriteFile(path, []byte(step[0]), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			r, err := c.request(t.Context(), "GET", "http://localhost:1", "/", nil)
			if err != nil || r.Header.Get("Authorization") != "Bearer "+step[1] {
				t.Errorf("with %q in the file: %v, %v", step[0], r, err)
			}
		}
	})
}

// The JWT expires while its file is being rewritten.
func TestTokenFile_WaitsForTheNextJWT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Error(err)
			}
		}
		jwt := func() string {
			return "a." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(time.Minute).Unix())) + ".c"
		}
		source, first := TokenFile(path), jwt()
		write(first)
		if got, err := source(); got != first {
			t.Fatalf("got %q, %v", got, err)
		}
		time.Sleep(time.Second)
		write("")
		if got, err := source(); got != first { // this empty read must not shorten the wait during the next rewrite
			t.Errorf("before it has expired: %q, %v", got, err)
		}
		time.Sleep(time.Minute)
		second := jwt()
		time.AfterFunc(2*time.Second, func() { write(second) })
		if got, err := source(); got != second {
			t.Errorf("while the file is rewritten: %q, %v", got, err)
		}
		time.Sleep(time.Minute)
		write("")
		begun := time.Now()
		for range 3 {
			if got, err := source(); err == nil || !strings.Contains(err.Error(), "is empty") {
				t.Errorf("when the file stays empty: %q, %v", got, err)
			}
		}
		if waited := time.Since(begun); waited != rewriteTime {
			t.Errorf("three calls waited %v together", waited)
		}
	})
}
