package ui_test

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// The UI and its assets need no token, even if the API does. All assets come from the same origin.
func TestUI(t *testing.T) {
	s := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Auth = true })
	get := func(path string) (*http.Response, string) {
		t.Helper()
		resp, err := s.HTTP1.Get(s.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp, string(body)
	}
	for _, path := range []string{"/", "/ui", "/ui/"} {
		resp, body := get(path)
		if resp.StatusCode != http.StatusOK || resp.Request.URL.Path != "/ui/" || !strings.Contains(body, "<main") {
			t.Fatalf("%s: status %d at %s", path, resp.StatusCode, resp.Request.URL)
		}
		if resp.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: a browser would keep the page of an older program", path)
		}
		policy := resp.Header.Get("Content-Security-Policy")
		for _, part := range []string{"default-src 'none'", "script-src 'self'", "require-trusted-types-for 'script'", "frame-ancestors 'none'"} {
			if !strings.Contains(policy, part) {
				t.Errorf("%s: policy %q lacks %s", path, policy, part)
			}
		}
	}
	_, page := get("/ui/")
	if strings.Contains(page, "BUILD") || strings.Contains(page, "://") {
		t.Errorf("the page names files that are not there, or of others:\n%s", page)
	}
	names := regexp.MustCompile(`(?:src|href)="([^"#]+)"`).FindAllStringSubmatch(page, -1)
	if len(names) != 3 {
		t.Errorf("the page names %d files, not a script, styles and an icon: the first view waits for each", len(names))
	}
	for _, found := range names {
		name := found[1]
		resp, body := get("/ui/" + name)
		if resp.StatusCode != http.StatusOK || !strings.Contains(resp.Header.Get("Cache-Control"), "immutable") {
			t.Errorf("%s: status %d, Cache-Control %q", name, resp.StatusCode, resp.Header.Get("Cache-Control"))
		}
		if left := regexp.MustCompile(`(?m)^(import|export) .*|import\("\./\w+\.js"\)[^.].*`).FindString(body); left != "" && strings.HasSuffix(name, ".js") {
			t.Errorf("%s has %q, and no module is served by itself", name, left)
		}
	}
	for _, path := range []string{"/ui/main.js", "/ui/0123456789abcdef/main.js", "/uix", "/ui/index.html"} {
		if resp, _ := get(path); resp.StatusCode != http.StatusNotFound {
			t.Errorf("%s: status %d", path, resp.StatusCode)
		}
	}
	if resp, err := s.HTTP1.Post(s.URL+"/ui/", "text/plain", nil); err != nil || resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST: %v, %v", resp, err)
	}
}
