package archive

import (
	"bytes"
	"crypto/x509"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// unsentBytes limits the unsent data in a socket's send buffer. By default the kernel buffers megabytes, which a slow
// link could not drain within idleTime.
const unsentBytes = 128 << 10

// newTransport returns the MinIO client's default transport, with each connection limited to unsentBytes of unsent data
// on Linux. If roots is not nil, it trusts only those certificate authorities.
func newTransport(secure bool, roots *x509.CertPool) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure || roots != nil)
	if err != nil {
		return nil, err
	}
	if roots != nil {
		t.TLSClientConfig.RootCAs = roots
	}
	t.DialContext = (&net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second, Control: keepLittle}).DialContext
	return t, nil
}

// listingChecker fails a listing whose response is another kind of document, such as a web page or the list of buckets. The MinIO
// client ignores the root element, so it would report an empty directory, and empty nodes would start a new log.
type listingChecker struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c listingChecker) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK || !r.URL.Query().Has("list-type") {
		return resp, err
	}

	var head bytes.Buffer
	root, err := rootElement(io.TeeReader(io.LimitReader(resp.Body, maxAnswer), &head))
	if err != nil {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("read the listing: %w", err)
	}
	isListing := strings.HasPrefix(root, "List") && root != "ListAllMyBucketsResult" // not all stores use the name ListBucketResult
	if !isListing {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("the response is <%s>, not a list of files: check the endpoint, and any proxy in front of it", root)
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&head, resp.Body), resp.Body}
	return resp, nil
}

// rootElement returns the name of an XML document's first element.
func rootElement(document io.Reader) (string, error) {
	decoder := xml.NewDecoder(document)
	for {
		token, err := decoder.Token()
		if err != nil {
			return "", err
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local, nil
		}
	}
}
