package client

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"time"
)

// lineAnswer is a node's response to one NDJSON request line. On a shared connection it carries the number of that
// request.
type lineAnswer struct {
	request uint64
	named   bool   // whether request is set; if not, the response applies to the next pending line or to all of them
	leader  string // address of the new leader, if it changed
	result  Result
	refused *refusedError // nil if the append succeeded
}

func decodeAnswer(node string, line []byte) (lineAnswer, error) {
	if answer, ok := decodeUsual(line); ok {
		return answer, nil
	}

	var form struct {
		Request  *uint64 `json:"request"`
		Leader   string  `json:"leader"`
		Position uint64  `json:"position"` // log position at which the append was rejected
		resultForm
	}
	var answer lineAnswer
	err := json.Unmarshal(line, &form)
	switch {
	case form.Status >= 400: // ignore err, because a problem document may use the same field names with other types
		p := decodeProblem(form.Status, node, line)
		p.Position = form.Position
		answer.refused = &refusedError{Problem: p}
		err = nil
	case err == nil && form.Status/100 == 2:
		answer.result, err = form.result()
	case err == nil:
		err = fmt.Errorf("status %d", form.Status)
	}
	if err != nil {
		return answer, fmt.Errorf("%s: decode response line: %w", node, err)
	}

	answer.leader = form.Leader
	if form.Request != nil {
		answer.request = *form.Request
		answer.named = true
	}
	return answer, nil
}

// decodeUsual is the fast path for the most common response: a successful append to one stream whose name needs no
// escaping, encoded exactly as nodes write it. It is much faster than a general JSON decoder.
func decodeUsual(line []byte) (answer lineAnswer, ok bool) {
	p := parser{rest: line}
	p.literal(`{`)
	answer.named = p.optional(`"request":`)
	if answer.named {
		answer.request = p.number()
		p.literal(`,`)
	}
	p.literal(`"status":201,"first_position":`)
	answer.result.First = p.number()
	p.literal(`,"last_position":`)
	answer.result.Last = p.number()
	p.literal(`,"version":`)
	answer.result.Version = p.number()
	p.literal(`,"versions":{"`)
	stream := p.until('"')
	p.literal(`:`)
	version := p.number()
	p.literal(`},"time":"`)
	timestamp := p.until('"')
	p.literal(`,"duplicate":false}`)

	if p.failed || len(p.rest) > 0 || bytes.IndexByte(stream, '\\') >= 0 {
		return answer, false
	}
	t, err := time.Parse(time.RFC3339Nano, string(timestamp))
	if err != nil {
		return answer, false
	}
	answer.result.Time = t
	answer.result.Versions = map[string]uint64{string(stream): version}
	return answer, true
}

// parser scans input that is expected to have a fixed layout. The first mismatch sets failed, after which all results
// are meaningless.
type parser struct {
	rest   []byte
	failed bool
}

func (p *parser) literal(s string) {
	p.failed = !p.optional(s)
}

// optional consumes s if the remaining input starts with it, and reports whether it did.
func (p *parser) optional(s string) bool {
	if p.failed || len(p.rest) < len(s) || string(p.rest[:len(s)]) != s {
		return false
	}
	p.rest = p.rest[len(s):]
	return true
}

// number reads an unsigned integer of up to 19 digits.
func (p *parser) number() (n uint64) {
	const maxDigits = 19 // a longer number could overflow
	i := 0
	for ; i < len(p.rest) && i < maxDigits && '0' <= p.rest[i] && p.rest[i] <= '9'; i++ {
		n = 10*n + uint64(p.rest[i]-'0')
	}
	hasLeadingZero := i > 1 && p.rest[0] == '0'
	p.failed = p.failed || i == 0 || hasLeadingZero
	p.rest = p.rest[i:]
	return n
}

// until returns the input up to the next occurrence of end, and consumes that delimiter too.
func (p *parser) until(end byte) []byte {
	i := bytes.IndexByte(p.rest, end)
	if i < 0 {
		p.failed = true
		return nil
	}
	before := p.rest[:i]
	p.rest = p.rest[i+1:]
	return before
}
