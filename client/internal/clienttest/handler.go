// Package clienttest provides the fake nodes, fixtures and assertions that the client's unit tests share with its
// end-to-end tests. It must not import the server. It cannot import package client, whose own tests import it.
package clienttest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

// Serve starts an HTTP/1.1 and cleartext HTTP/2 server for the duration of the test, and returns its URL.
func Serve(t testing.TB, handler http.HandlerFunc) string {
	t.Helper()
	var order sync.Mutex // makes writes of earlier requests visible, even if their connection was aborted
	pass := func() {
		order.Lock()
		defer order.Unlock()
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pass()
		defer pass()
		handler(w, r)
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s.URL
}

// RoundTripper adapts a function to [http.RoundTripper].
type RoundTripper func(*http.Request) (*http.Response, error)

func (f RoundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Direct returns a transport that calls handler without a network, for use in a synctest bubble.
func Direct(handler http.HandlerFunc) RoundTripper {
	return func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		handler(w, r)
		return w.Result(), r.Context().Err()
	}
}

// Problem responds with a problem document. members is appended to its JSON members verbatim.
func Problem(w http.ResponseWriter, status int, code, members string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":"urn:cairn:error:%s","title":"T","status":%d,"detail":"what happened"%s}`, code, status, members)
}

// Accepted is the response body of a successful append.
const Accepted = `{"first_position":5,"last_position":6,"version":3,"versions":{"a":3},"time":"2026-01-02T03:04:05.000000006Z","duplicate":false}`

// Abort makes the calling handler close the connection without a response.
func Abort() { panic(http.ErrAbortHandler) }
