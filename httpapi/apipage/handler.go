// Package apipage renders a node's OpenAPI document as an HTML page. The page has no scripts and reveals nothing about
// the cluster, so it requires no token. The handler is safe for concurrent use.
package apipage

import (
	"net/http"
	"strconv"
	"sync"
)

// Path is the URL path of the API reference page.
const Path = "/docs"

// policy is the Content-Security-Policy. It allows only the page's inline style.
const policy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handler serves the OpenAPI document as HTML. It renders the page on first use, because a typical node never serves it.
func Handler(document func() []byte) http.Handler {
	made := sync.OnceValues(func() ([]byte, error) { return render(document()) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "this page supports only GET and HEAD", http.StatusMethodNotAllowed)
			return
		}
		content, err := made()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Length", strconv.Itoa(len(content)))
		h.Set("Content-Security-Policy", policy)
		_, _ = w.Write(content) // an error means that the browser has disconnected
	})
}
