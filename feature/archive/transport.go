package archive

import (
	"crypto/x509"
	"net"
	"net/http"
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
