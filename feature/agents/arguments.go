package agents

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/internal/uuidtext"
)

// argumentError reports invalid arguments of a tool call.
type argumentError struct{ text string }

func (e *argumentError) Error() string { return e.text }

func argumentErrorf(format string, args ...any) error {
	return &argumentError{fmt.Sprintf(format, args...)}
}

// with adapts f to take JSON arguments. It rejects unknown arguments, because an agent that misspells "tags" would
// otherwise silently get unfiltered events. Numbers in event data keep their precision.
func with[A any](f func(*toolset, context.Context, A) (*answer, error)) func(*toolset, context.Context, jsontext.Value) (*answer, error) {
	return func(b *toolset, ctx context.Context, arguments jsontext.Value) (*answer, error) {
		var a A
		if err := json.Unmarshal(arguments, &a, json.RejectUnknownMembers(true), integers); err != nil {
			return nil, explainArguments(err)
		}
		return f(b, ctx, a)
	}
}

// integers decodes integers as JSON Schema defines them, because models sometimes write 1.0 for 1.
var integers = json.WithUnmarshalers(json.JoinUnmarshalers(json.UnmarshalFunc(integer[int]), json.UnmarshalFunc(integer[uint64])))

func integer[N int | uint64](b []byte, n *N) error {
	if kind := jsontext.Value(b).Kind(); kind != '0' && kind != 'n' {
		return argumentErrorf("can't be a JSON %s", kind)
	}
	if json.Unmarshal([]byte(event.Digits(string(b))), n) != nil {
		return argumentErrorf("must be a whole number, 0 or more")
	}
	return nil
}

func explainArguments(err error) error {
	var semanticErr *json.SemanticError
	if !errors.As(err, &semanticErr) {
		return argumentErrorf("invalid arguments: %v", err)
	}
	name := strings.TrimPrefix(string(semanticErr.JSONPointer), "/")
	var argumentErr *argumentError
	switch {
	case errors.Is(err, json.ErrUnknownName):
		return argumentErrorf("there is no argument %s here", name)
	case errors.As(err, &argumentErr):
		return argumentErrorf("%s: %s", name, argumentErr.text)
	}
	return argumentErrorf("%s: can't be a JSON %s", name, semanticErr.JSONKind)
}

// logPosition is a position with an optional log ID, written as 12@0198c5b2-… or 12.
type logPosition struct {
	position uint64
	log      string // log ID; empty means the current log
	given    bool
}

func (p logPosition) String() string { return strconv.FormatUint(p.position, 10) + "@" + p.log }

func (p *logPosition) UnmarshalJSON(b []byte) error {
	text, err := positionText(b)
	if err != nil || text == "null" {
		return err
	}
	*p, err = parsePosition(text)
	return err
}

// positionText accepts a JSON number as well as a string, because models often send one.
func positionText(b []byte) (text string, err error) {
	if jsontext.Value(b).Kind() != '"' {
		return event.Digits(string(b)), nil
	}
	err = json.Unmarshal(b, &text)
	return text, err
}

// parsePosition parses a logPosition. After the log ID, it ignores the rest of a marker, or a comma and any text that a model
// may copy from a tool result.
func parsePosition(text string) (logPosition, error) {
	digits, log, named := strings.Cut(strings.TrimSpace(text), "@")
	if end := strings.IndexAny(log, ",/"); end >= 0 {
		log = log[:end]
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if _, known := uuidtext.Parse(log); err != nil || named && !known {
		return logPosition{}, argumentErrorf("must be a position such as 12@0198c5b2-7f3a-7c11-9d0e-2f4b6a8c1e35, as returned in looked_at")
	}
	return logPosition{position: n, log: log, given: true}, nil
}
