package request

import (
	"net/http"
	"strings"
)

// isEventSource reports whether the request appears to come from a browser's EventSource. An EventSource never
// reconnects after a status other than 200 and hides the status from the application. Go clients can see the status, so
// they are excluded unless they also send Cache-Control as an EventSource does.
func (x *Exchange) isEventSource() bool {
	if x.Request.Method != http.MethodGet || !strings.HasSuffix(x.Request.URL.Path, "/events") {
		return false
	}
	return x.Accepted(x.Request.URL.Query(), AsPage, AsLines, AsSSE, AsBatch) == AsSSE && !x.IsGoClient()
}

// IsGoClient reports whether the request has Go's default User-Agent and no Cache-Control header.
func (x *Exchange) IsGoClient() bool {
	return strings.HasPrefix(x.Request.UserAgent(), "Go-http-client/") && x.Request.Header.Get("Cache-Control") == ""
}

// AppendProblem appends a problem as a server-sent event, with the number of milliseconds after
// which the client should reconnect.
func AppendProblem(dst, document []byte, status int) []byte {
	retry := "retry: 10000\n"
	if status == http.StatusServiceUnavailable {
		retry = "retry: 1000\n"
	}
	dst = append(dst, retry...)
	dst = append(dst, "event: problem\ndata: "...)
	dst = append(dst, document...)
	return append(dst, '\n')
}
