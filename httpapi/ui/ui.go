// Package ui serves the web UI at /ui/ from files embedded in the binary. The files need no authentication, because the
// UI loads all data through the public API, which checks tokens. The source is in page/, and is bundled into one script
// (see join) and one style sheet.
package ui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed page
var embedded embed.FS

// Root is the URL path of the web UI.
const Root = "/ui/"

// types maps file extensions to media types. Package mime is not used because its table depends on the host.
var types = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
}

// policy is the Content-Security-Policy. It restricts scripts and requests to the same origin and forbids turning
// strings into HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// page holds the bundled UI files by name. index.html refers to the other files through a directory named after their
// content hash, so browsers can cache them indefinitely and never mix files from two releases.
type page struct {
	files map[string][]byte
	build string
}

// Handler returns the handler for /ui and all paths below it. It also redirects / to the UI.
func Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { built().ServeHTTP(w, r) })
}

// built returns the bundled UI. Bundling happens on first use, because a typical node never serves the UI.
var built = sync.OnceValue(func() page {
	p := page{files: map[string][]byte{
		"index.html": source("index.html"),
		"icon.svg":   source("icon.svg"),
		"ui.css":     styles("frame", "controls", "log", "views", "work", "process", "cluster", "state", "table", "print"),
		"ui.js":      join("main"),
	}}
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		hash.Write([]byte(name + "\x00" + strconv.Itoa(len(p.files[name])) + "\x00"))
		hash.Write(p.files[name])
	}
	p.build = hex.EncodeToString(hash.Sum(nil)[:8])
	p.files["index.html"] = bytes.ReplaceAll(p.files["index.html"], []byte("BUILD/"), []byte(p.build+"/"))
	return p
})

// styles concatenates the named style sheets.
func styles(names ...string) (all []byte) {
	for _, name := range names {
		all = append(all, source(name+".css")...)
	}
	return all
}

// source returns the contents of an embedded file in page/.
func source(name string) []byte {
	content, err := embedded.ReadFile("page/" + name)
	if err != nil {
		panic(err) // the files are embedded, so a missing one is a bug
	}
	return content
}

func (p page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.Set("Allow", "GET, HEAD")
		http.Error(w, "the web UI supports only GET and HEAD", http.StatusMethodNotAllowed)
		return
	}
	if r.URL.Path+"/" == Root || r.URL.Path == "/" {
		h.Set("Location", "ui/") // relative, so that it works behind a proxy that adds a path prefix
		w.WriteHeader(http.StatusTemporaryRedirect)
		return
	}
	name := "index.html"
	if rest := strings.TrimPrefix(r.URL.Path, Root); rest != "" {
		build, file, _ := strings.Cut(rest, "/")
		name = file
		if build != p.build {
			name = ""
		}
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	content, ok := p.files[name]
	if !ok {
		h.Set("Cache-Control", "no-store")
		http.Error(w, "there is no such file; the page is at "+Root, http.StatusNotFound)
		return
	}
	h.Set("Content-Type", types[path.Ext(name)])
	h.Set("Content-Length", strconv.Itoa(len(content)))
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "no-referrer")
	// Cross-Origin-Opener-Policy is omitted because it makes browsers start another process, which costs a third of the
	// initial load time. This is safe: an opener can only navigate this page, and no UI URL has side effects.
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	_, _ = w.Write(content) // an error means that the browser has disconnected
}
