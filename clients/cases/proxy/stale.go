package main

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
)

// pastResponse is the response to a local read, and the state of the node that gave it.
type pastResponse struct {
	*httptest.ResponseRecorder
	request string // without min_position
	log     string
	applied uint64
}

// serveStale imitates a node that lags as far as a request allows. It answers a local read with the oldest response to the
// same read that satisfies min_position.
func (f *fault) serveStale(c *cluster, w http.ResponseWriter, r *http.Request, node http.Handler) {
	query := r.URL.Query()
	if query.Get("consistency") != "local" {
		node.ServeHTTP(w, r)
		return
	}
	number, _, _ := strings.Cut(query.Get("min_position"), "@")
	least, _ := strconv.ParseUint(number, 10, 64) // zero if there is none
	query.Del("min_position")
	body, _ := io.ReadAll(r.Body) // the node rejects an incomplete body
	r.Body = io.NopCloser(bytes.NewReader(body))
	response := pastResponse{ResponseRecorder: httptest.NewRecorder(), request: r.URL.Path + "?" + query.Encode() + string(body)}
	node.ServeHTTP(response.ResponseRecorder, r)
	response.Header().Del("Cairn-Request") // it would not match a later request

	c.mu.Lock()
	response.log = c.node.Machine.LogID()
	_, response.applied = c.node.Machine.Applied()
	i := slices.IndexFunc(f.past, func(p pastResponse) bool {
		return p.request == response.request && p.log == response.log && p.applied >= least
	})
	if i >= 0 {
		response = f.past[i]
	} else if response.Code == http.StatusOK || response.Code == http.StatusNotFound {
		f.past = append(f.past, response)
	}
	c.mu.Unlock()

	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = w.Write(response.Body.Bytes()) // the client may have left
}
