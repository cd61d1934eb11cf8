package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/feature/signin/signintest"
)

// browser opens the address that 'cairn login' prints.
type browser struct {
	t *testing.T
	p *signintest.Provider
}

func (b browser) Write(line []byte) (int, error) {
	if address := regexp.MustCompile(`https://\S+`).Find(line); address != nil {
		resp, err := b.p.Browser.Get(string(address))
		if err != nil {
			b.t.Fatal(err)
		}
		_ = resp.Body.Close()
	}
	return len(line), nil
}

func TestLogin(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	n := newTestNode(t)
	p := signintest.Start(t, func() time.Time { return time.Unix(0, n.Now()) })
	ca := filepath.Join(home, "ca.crt")
	if err := os.WriteFile(ca, []byte(p.CA), 0o600); err != nil {
		t.Fatal(err)
	}
	admin := operatorToken(t, n)
	n.ok(t, "", "token", "provider", "set", "co", "--issuer", p.Issuer, "--client-id", signintest.ClientID, "--issuer-ca", ca, "--token", admin)
	must(t, "context", "add", "prod", "--node", n.url, "--pin")
	must(t, "context", "use", "prod")
	login := func() error {
		return run(t.Context(), []string{"login", "--no-browser"}, strings.NewReader(""), io.Discard, browser{t, p})
	}
	if err := login(); err == nil || !strings.Contains(err.Error(), "no role") {
		t.Errorf("without a role: %v", err)
	}
	n.ok(t, "", "token", "create", "staff", "--read", "*", "--provider", "co", "--claim", "groups=staff", "--token", admin)
	if err := login(); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]bool{"login --no-browser": false, "login --no-browser --consent": true} {
		var out strings.Builder
		err := run(t.Context(), strings.Fields(line), strings.NewReader(""), io.Discard, io.MultiWriter(&out, browser{t, p}))
		if err != nil || strings.Contains(out.String(), "prompt=consent") != want {
			t.Errorf("%s: got %s, %v; want a consent prompt: %t", line, &out, err, want)
		}
	}
	if code, _, errs := try(t, "login", "--consent", "--device"); code != cli.ExitUsage {
		t.Errorf("--consent with --device: got exit code %d, want a usage error: %s", code, errs)
	}
	// whoAmI sends a request when the sign-in session is due for renewal, and reports whether it was renewed.
	whoAmI := func(change func(*cli.SavedLogin)) (renewed bool, said string) {
		t.Helper()
		before := ""
		err := cli.ChangeContexts(func(known *cli.Contexts) error {
			before, known.Contexts["prod"].Login.Renew = known.Contexts["prod"].Token, time.Time{}
			change(known.Contexts["prod"].Login)
			return nil
		})
		_, out, errs := try(t, "token", "whoami")
		known, err2 := cli.ReadContexts()
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		return known.Contexts["prod"].Token != before, out + errs
	}
	for _, away := range []bool{false, true, false} {
		p.Away.Store(away)
		if renewed, said := whoAmI(func(*cli.SavedLogin) {}); renewed == away || !strings.Contains(said, "co:ann") || strings.Contains(said, "503") != away {
			t.Errorf("provider away %t: renewed %t, %s", away, renewed, said)
		}
	}
	// A session that cannot be saved is not renewed, so its refresh token stays valid. The long name makes the temporary file fail.
	file, long := filepath.Join(home, "cairn", "contexts.json"), filepath.Join(home, "cairn", strings.Repeat("n", 255))
	due := cli.ChangeContexts(func(known *cli.Contexts) error { known.Contexts["prod"].Login.Renew = time.Time{}; return nil })
	if err := errors.Join(due, os.Rename(file, long), os.Symlink(long, file)); err != nil {
		t.Fatal(err)
	}
	if _, out, errs := try(t, "token", "whoami"); !strings.Contains(out, "co:ann") || !strings.Contains(errs, "too long") {
		t.Errorf("when nothing can be saved: %s%s", out, errs)
	}
	if err := os.Rename(long, file); err != nil {
		t.Fatal(err)
	}
	if renewed, said := whoAmI(func(*cli.SavedLogin) {}); !renewed {
		t.Errorf("afterwards: %s", said)
	}
	// A JWT that cannot be renewed is used until it expires. Its refresh token may have been consumed, and is never sent again.
	for reason, end := range map[string]func(*cli.SavedLogin){
		"used already": func(l *cli.SavedLogin) { l.Refresh = "ended" },
		"no ID token":  func(*cli.SavedLogin) { p.IDToken.Store(new("")) },
	} {
		_, said := whoAmI(end)
		for _, want := range []string{reason, "sign in again with 'cairn login", "co:ann"} {
			if !strings.Contains(said, want) {
				t.Errorf("%s: %q is not in %s", reason, want, said)
			}
		}
		if _, said := whoAmI(func(*cli.SavedLogin) {}); !strings.Contains(said, "co:ann") || strings.Contains(said, "provider") {
			t.Errorf("%s, the next command: %s", reason, said)
		}
		p.IDToken.Store(nil)
		if err := login(); err != nil {
			t.Errorf("%s, again: %v", reason, err)
		}
	}
	for want, idToken := range map[string]string{
		"fewer groups": p.JWT("ann", signintest.Claims{"groups": strings.Repeat("a", 40_000)}),
		"encrypted":    "a.b.c.d.e",
	} {
		p.IDToken.Store(&idToken)
		if err := login(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	t.Setenv("CAIRN_TOKEN", admin)
	if _, _, errs := try(t, "logout"); !strings.Contains(errs, "unset CAIRN_TOKEN") {
		t.Errorf("with another token in the environment: %s", errs)
	}
}

// The provider has consumed the saved refresh token, so the command must fail if it cannot save the new one.
func TestLogin_RenewedButNotSaved(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	n, file := newTestNode(t), filepath.Join(home, "cairn", "contexts.json")
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil { // no file can replace a directory
			t.Error(err)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"access_token":"unused","id_token":"e30.e30.","refresh_token":"next"}`)
	}))
	defer provider.Close()
	must(t, "context", "add", "prod", "--node", n.url)
	err := cli.ChangeContexts(func(known *cli.Contexts) error {
		saved := known.Contexts["prod"]
		saved.Token = operatorToken(t, n)
		saved.Login = &cli.SavedLogin{Provider: api.SignInProvider{Name: "co", TokenURL: provider.URL}, Refresh: "first"}
		known.Contexts["prod"] = saved
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	code, out, errs := try(t, "token", "whoami", "--context", "prod")
	last := errs[strings.LastIndex(strings.TrimSpace(errs), "\n")+1:] // the final error, which follows any warnings
	if code == 0 || !strings.Contains(last, file) || !strings.Contains(last, "sign in again with 'cairn login --context prod'") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

// A saved CLI context rereads its JWT file. A user whose access is paused gets an error instead of waiting.
func TestContext_FileOfAJWT(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	n := newTestNode(t)
	p := signintest.Start(t, func() time.Time { return time.Unix(0, n.Now()) })
	write := func(name, text string) string {
		path := filepath.Join(home, name)
		if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err == nil {
		_, err = n.ProposeSystem(t.Context(), required)
	}
	if err != nil {
		t.Fatal(err)
	}
	admin, staff := operatorToken(t, n), signintest.Claims{"groups": "staff"}
	n.ok(t, "", "token", "provider", "set", "co", "--issuer", p.Issuer, "--client-id", signintest.ClientID, "--issuer-ca", write("ca.crt", p.CA), "--token", admin)
	n.ok(t, "", "token", "create", "staff", "--read", "*", "--provider", "co", "--claim", "groups=staff", "--token", admin)
	must(t, "context", "add", "pod", "--node", n.url, "--token-file", write("jwt", p.JWT("ann", staff)))
	must(t, "context", "add", "pod", "--pin")
	write("jwt", p.JWT("bob", staff))
	var said strings.Builder
	if err := run(t.Context(), []string{"token", "whoami", "--context", "pod"}, strings.NewReader(""), &said, io.Discard); err != nil || !strings.Contains(said.String(), "co:bob") {
		t.Errorf("after the file was replaced: %s, %v", &said, err)
	}
	n.ok(t, "", "token", "pause", "staff", "--token", admin)
	for end := time.Now().Add(time.Minute); ; { // a busy machine may need more than the timeout
		err := run(t.Context(), []string{"login", "--no-browser", "--context", "pod", "--timeout", "300ms"}, strings.NewReader(""), io.Discard, browser{t, p})
		if err != nil && strings.Contains(err.Error(), "or one of its roles, is paused") {
			break
		}
		if err == nil || time.Now().After(end) {
			t.Fatalf("with a paused role: %v", err)
		}
	}
}

// A list flag accepts a second value only if its help text ends with the expected phrase.
func TestListFlags_TakeSeveralValues(t *testing.T) {
	t.Parallel()
	eachCommand(newRoot(new(cli.App)), func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if kind := f.Value.Type(); kind != "stringArray" && kind != "stringSlice" {
				return
			}
			if err := errors.Join(f.Value.Set("a"), f.Value.Set("b")); err != nil {
				t.Errorf("%s --%s: %v", cmd.CommandPath(), f.Name, err)
			}
		})
	})
}
