package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// explainTrust rewrites a certificate error or an HTTP/HTTPS mismatch as a message that explains how to fix it. It
// returns other errors unchanged.
func explainTrust(node string, err error) error {
	var hostErr x509.HostnameError
	var certErr x509.CertificateInvalidError
	text := ""
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		text = "has a certificate from an authority that is not trusted here; name that authority with --ca FILE, CAIRN_CA or Config.CA"
	case errors.As(err, &hostErr) && hostErr.Certificate != nil && len(certificateNames(hostErr.Certificate)) > 0:
		text = fmt.Sprintf("has a certificate for %s, not for %s; use one of its names, or give the node a certificate for this one",
			strings.Join(certificateNames(hostErr.Certificate), ", "), hostErr.Host)
	case errors.As(err, &certErr) && certErr.Reason == x509.Expired && time.Now().Before(certErr.Cert.NotBefore):
		text = fmt.Sprintf("has a certificate that is not valid before %s; is the clock of this machine right?",
			certErr.Cert.NotBefore.Format(time.RFC3339))
	case errors.As(err, &certErr) && certErr.Reason == x509.Expired && isIssuer(certErr.Cert, err):
		text = fmt.Sprintf("has a certificate whose CA %q expired at %s; replace that CA in --ca FILE, CAIRN_CA or Config.CA, or in the node's chain",
			certErr.Cert.Subject, certErr.Cert.NotAfter.Format(time.RFC3339))
	case errors.As(err, &certErr) && certErr.Reason == x509.Expired:
		text = fmt.Sprintf("has a certificate that expired at %s; renew it, and the running node loads the new one",
			certErr.Cert.NotAfter.Format(time.RFC3339))
	case hasNoTLS(err):
		text = "does not speak HTTPS; write http:// in its address"
	default:
		return err
	}
	return &trustError{node + " " + text, err}
}

// isIssuer reports whether c, which a failed verification blames, is a CA rather than the node's own certificate.
func isIssuer(c *x509.Certificate, err error) bool {
	var failure *tls.CertificateVerificationError
	return errors.As(err, &failure) && len(failure.UnverifiedCertificates) > 0 && !c.Equal(failure.UnverifiedCertificates[0])
}

type trustError struct {
	text string
	error
}

func (e *trustError) Error() string { return e.text }
func (e *trustError) Unwrap() error { return e.error }

// IsUntrusted reports whether a node was reachable but its certificate was rejected, or only one side uses TLS.
// Retrying does not help; the error message explains how to fix the problem.
func IsUntrusted(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || hasNoTLS(err) || errors.Is(err, errWantsTLS)
}

var errWantsTLS = errors.New("the request came without TLS")

// wantsTLS reports whether a response is a TLS port's rejection of a plain HTTP request. It recognizes the messages of
// Cairn, other Go servers, nginx and Apache.
func wantsTLS(status int, content []byte) bool {
	return status == http.StatusBadRequest && slices.ContainsFunc([]string{"HTTPS port", "HTTPS server", "SSL-enabled server"},
		func(text string) bool { return bytes.Contains(content, []byte(text)) })
}

func hasNoTLS(err error) bool {
	return errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, http.ErrSchemeMismatch)
}

func certificateNames(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}
