package api

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
)

// DerivedID implements client.ReactionID for the event with the given stream and ID. Nodes use it to derive the same
// IDs for workflow steps.
func DerivedID(stream, id, name string, n uint64) string {
	var b []byte
	for _, s := range []string{stream, id, name} {
		b = binary.BigEndian.AppendUint64(b, uint64(len(s)))
		b = append(b, s...)
	}
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(b, n))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}
