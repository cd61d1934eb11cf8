package request

import (
	"net/http"
	"unicode/utf8"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/idempotency"
)

// MaxIdempotencyKey is the maximum key length in bytes. It ensures that the derived event IDs, <key>/<index>, fit in
// event.MaxID.
const MaxIdempotencyKey = 240

// IdempotencyKey returns the validated Idempotency-Key header, or "" if there is none.
func (n *Node) IdempotencyKey(h http.Header) (string, error) {
	values := h["Idempotency-Key"]
	if len(values) == 0 {
		return "", nil
	}
	if len(values) > 1 {
		return "", Problemf(api.CodeInvalidRequest, "Idempotency-Key: must appear only once")
	}
	return n.CheckedKey("Idempotency-Key", values[0])
}

// CheckedKey validates an idempotency key and, if the cluster version allows, removes its surrounding quotes. name is
// the header or field to cite in errors.
func (n *Node) CheckedKey(name, key string) (string, error) {
	if n.Reads.ClusterVersion() >= event.ClusterVersionQuotedKeys {
		key = idempotency.Unquote(key)
	}
	switch {
	case key == "":
		return "", Problemf(api.CodeInvalidRequest, "%s: must not be empty", name)
	case len(key) > MaxIdempotencyKey:
		return "", OverLimit(name, len(key), MaxIdempotencyKey, "bytes")
	case !utf8.ValidString(key):
		return "", Problemf(api.CodeInvalidRequest, "%s: must be UTF-8", name)
	}
	return key, nil
}
