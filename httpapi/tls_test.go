package httpapi_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// secured returns a TLS server with the certificate of package httptest.
func secured(t *testing.T) (*apitest.Server, *http.Client) {
	t.Helper()
	lender := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(lender.Close)
	s := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.TLS = &tls.Config{Certificates: lender.TLS.Certificates} })
	transport := lender.Client().Transport.(*http.Transport).Clone()
	transport.ForceAttemptHTTP2 = true
	t.Cleanup(transport.CloseIdleConnections)
	return s, &http.Client{Transport: transport}
}

func TestServer_TLS(t *testing.T) {
	s, c := secured(t)
	resp, err := c.Get(strings.Replace(s.URL, "http:", "https:", 1) + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 200 || resp.ProtoMajor != 2 || resp.TLS.Version < tls.VersionTLS12 {
		t.Errorf("got %s, %s, TLS %x", resp.Status, resp.Proto, resp.TLS.Version)
	}
}

// Plain HTTP on a TLS port gets an explanatory error, for any request and body size.
func TestServer_HTTPWithoutTLS(t *testing.T) {
	s, _ := secured(t)
	for _, request := range []string{
		"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n",
		"DELETE /v1/projections/p HTTP/1.1\r\nHost: a\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"POST /v1/append HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n" + strings.Repeat("x", 1_000_000),
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, request); err != nil {
			t.Errorf("%.10s: %v", request, err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("%.10s: %v", request, err)
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != 400 || !strings.Contains(string(body), "is an HTTPS port: write https://") {
			t.Errorf("%.10s: %s %s, %v", request, resp.Status, body, err)
		}
		_ = conn.Close()
	}
}
