package event

import (
	"encoding/hex"
	"strings"
)

// A traceparent consists of a version, a trace ID, a span ID and flags, in hexadecimal:
//
//	00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
const (
	traceVersion = "00-"
	traceIDBytes = 16
	spanIDBytes  = 8

	// These are offsets in the text.
	traceIDStart    = len(traceVersion)
	traceIDEnd      = traceIDStart + 2*traceIDBytes
	spanIDStart     = traceIDEnd + 1
	spanIDEnd       = spanIDStart + 2*spanIDBytes
	traceFlagsStart = spanIDEnd + 1
	traceparentLen  = traceFlagsStart + 2
)

// traceBytes is the size of a binary-encoded traceparent: trace ID, span ID and flags.
const traceBytes = traceIDBytes + spanIDBytes + 1

// MaxTraceState is the maximum size of a tracestate in bytes.
const MaxTraceState = 512

// CheckTrace reports whether s is a valid W3C Trace Context traceparent: 00-<32 hex digits>-<16 hex digits>-<2 hex
// digits>.
func CheckTrace(s string) bool {
	if len(s) != traceparentLen || s[:traceIDStart] != traceVersion || s[traceIDEnd] != '-' || s[spanIDEnd] != '-' {
		return false
	}
	traceID := s[traceIDStart:traceIDEnd]
	spanID := s[spanIDStart:spanIDEnd]
	if traceID == zeros[:len(traceID)] || spanID == zeros[:len(spanID)] { // the standard forbids IDs that are all zeros
		return false
	}

	for i := traceIDStart; i < len(s); i++ {
		c := s[i]
		isSeparator := i == traceIDEnd || i == spanIDEnd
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
	for _, part := range []string{s[traceIDStart:traceIDEnd], s[spanIDStart:spanIDEnd], s[traceFlagsStart:]} {
		dst, _ = hex.AppendDecode(dst, []byte(part)) // cannot fail, because CheckTrace has validated the digits
	}
	return dst
}

// DecodeTrace converts the output of AppendTrace back to a traceparent. It returns "" if b has the wrong length.
func DecodeTrace(b string) string {
	if len(b) != traceBytes {
		return ""
	}
	traceID := b[:traceIDBytes]
	spanID := b[traceIDBytes : traceIDBytes+spanIDBytes]
	flags := b[traceIDBytes+spanIDBytes:]

	text := make([]byte, 0, traceparentLen)
	text = append(text, traceVersion...)
	text = hex.AppendEncode(text, []byte(traceID))
	text = append(text, '-')
	text = hex.AppendEncode(text, []byte(spanID))
	text = append(text, '-')
	text = hex.AppendEncode(text, []byte(flags))
	return string(text)
}

// JoinTrace combines a traceparent and an optional tracestate into a value for Event.Trace.
func JoinTrace(parent, state string) string {
	if state == "" {
		return parent
	}
	return parent + " " + state
}

// InheritedTrace returns the value for Event.Trace of an event that is appended within the given trace context. Tracing must
// not make an append fail, so it returns "" for an invalid traceparent, and omits a tracestate that exceeds MaxTraceState or
// has characters that W3C Trace Context forbids.
func InheritedTrace(parent, state string) string {
	if !CheckTrace(parent) {
		return ""
	}
	isForbidden := func(r rune) bool { return r != '\t' && (r < ' ' || r > '~') }
	if len(state) > MaxTraceState || strings.ContainsFunc(state, isForbidden) {
		return parent
	}
	return JoinTrace(parent, state)
}

// TraceContext returns the event's traceparent and tracestate. Either may be empty.
func (e *Event) TraceContext() (parent, state string) {
	parent, state, _ = strings.Cut(e.Trace, " ")
	return parent, state
}
