package event

import (
	"encoding/hex"
	"strings"
)

// traceBytes is the size of a binary-encoded traceparent: trace ID, span ID and flags.
const traceBytes = 16 + 8 + 1

// MaxTraceState is the maximum size of a tracestate in bytes.
const MaxTraceState = 512

// CheckTrace reports whether s is a valid W3C Trace Context traceparent: 00-<32 hex digits>-<16 hex digits>-<2 hex
// digits>.
func CheckTrace(s string) bool {
	if len(s) != 55 || s[:3] != "00-" || s[35] != '-' || s[52] != '-' {
		return false
	}
	traceID := s[3:35]
	spanID := s[36:52]
	if traceID == zeros[:32] || spanID == zeros[:16] { // the standard forbids IDs that are all zeros
		return false
	}
	for i := 3; i < len(s); i++ {
		c := s[i]
		isSeparator := i == 35 || i == 52
		isHex := '0' <= c && c <= '9' || 'a' <= c && c <= 'f'
		if !isSeparator && !isHex {
			return false
		}
	}
	return true
}

const zeros = "00000000000000000000000000000000"

// AppendTrace appends the binary encoding of the traceparent s, which must pass CheckTrace.
func AppendTrace(dst []byte, s string) []byte {
	for _, part := range []string{s[3:35], s[36:52], s[53:]} {
		dst, _ = hex.AppendDecode(dst, []byte(part)) // cannot fail, because CheckTrace has validated the digits
	}
	return dst
}

// DecodeTrace converts the output of AppendTrace back to a traceparent. It returns "" if b has the wrong length.
func DecodeTrace(b string) string {
	if len(b) != traceBytes {
		return ""
	}
	text := append(make([]byte, 0, 55), "00-"...)
	text = append(hex.AppendEncode(text, []byte(b[:16])), '-')
	text = append(hex.AppendEncode(text, []byte(b[16:24])), '-')
	return string(hex.AppendEncode(text, []byte(b[24:])))
}

// JoinTrace combines a traceparent and an optional tracestate into a value for Event.Trace.
func JoinTrace(parent, state string) string {
	if state == "" {
		return parent
	}
	return parent + " " + state
}

// TraceContext returns the event's traceparent and tracestate. Either may be empty.
func (e *Event) TraceContext() (parent, state string) {
	parent, state, _ = strings.Cut(e.Trace, " ")
	return parent, state
}
