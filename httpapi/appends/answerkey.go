package appends

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
	"cairn/internal/eventtype"
	"cairn/internal/idempotency"
)

var paramAnswerKey = request.Param{Name: appendjson.AnswerHeader, Form: "string min=1", Text: "The percent-encoded ID of a job that must store only one " +
	"answer. A later append with this key, whose `basis` conditions have the same selection, gets 409 `id-reused` whichever streams it writes to. " +
	"An exact retry is still recognized by its event IDs or `Idempotency-Key`. Ignored before cluster version 12. With the suffix `;scope=token`, " +
	"which requires that version, the key is unique for the caller's token instead of the selection. Not valid for NDJSON or scheduled appends."}

// refuseAnswerKey returns an error if a request that is not one immediate append has an answer key.
func refuseAnswerKey(x *request.Exchange) error {
	if len(x.Request.Header[appendjson.AnswerHeader]) == 0 {
		return nil
	}
	return answerKeyProblem("is valid only for one immediate append: omit it for NDJSON and timers")
}

func answerKeyProblem(reason string) error {
	return request.Problemf(api.CodeInvalidRequest, "%s: %s", appendjson.AnswerHeader, reason)
}

// addAnswerKey adds the request's answer key, if any, to a prepared append. The log stores the digest, so its input must
// never change.
func addAnswerKey(x *request.Exchange, a *event.Append) error {
	values := x.Request.Header[appendjson.AnswerHeader]
	if len(values) == 0 {
		return nil
	}
	encoded, isOfToken := strings.CutSuffix(values[0], appendjson.TokenScope)
	key, err := url.PathUnescape(encoded)
	if err != nil || key == "" || len(values) > 1 || strings.Contains(encoded, ";") {
		return answerKeyProblem("must be one percent-encoded key")
	}
	if x.Node.Reads.ClusterVersion() < event.ClusterVersionAnswerKeys {
		if isOfToken {
			return answerKeyProblem("needs cluster version 12: run 'cairn cluster upgrade', or omit the key")
		}
		return nil // clients send it with every keyed append on a read, which event IDs still deduplicate
	}

	scope := selectionOf(a.Conditions, x.Node.Reads.Catalog().Types())
	if isOfToken {
		scope = tuple("token", x.Caller.Name)
	}
	if scope == "" {
		return answerKeyProblem("needs a condition with a basis")
	}
	tenant := x.Caller.TenantOf(a.Events[0].Stream) // tenants may read the same shared streams
	sum := sha256.Sum256([]byte(tuple(tenant, scope, key)))
	a.Key = idempotency.WithAnswer(a.Key, [idempotency.AnswerBytes]byte(sum[:]))
	return nil
}

// selectionOf identifies what the conditions with a basis select, regardless of their order and of renamed types. It returns
// "" if there are none.
func selectionOf(conditions []event.Condition, types eventtype.Resolver) string {
	var sources []string
	for i := range conditions {
		c := &conditions[i]
		if c.Kind != event.UnchangedSince {
			continue
		}
		var items []string
		for _, item := range c.Query.Items {
			var originals []string
			for _, name := range item.Types {
				originals = append(originals, types.Identity(name).Original())
			}
			items = append(items, tuple(set(originals), set(item.Tags)))
		}
		sources = append(sources, tuple(c.Stream, c.Projection, c.Query.Category, c.Query.StreamPrefix, set(c.Query.Streams), set(items)))
	}
	return set(sources)
}

// tuple encodes texts unambiguously.
func tuple(texts ...string) string {
	var b strings.Builder
	for _, text := range texts {
		fmt.Fprintf(&b, "%d:%s", len(text), text)
	}
	return b.String()
}

// set is like tuple, but ignores order and repetition.
func set(texts []string) string {
	return tuple(slices.Compact(slices.Sorted(slices.Values(texts)))...)
}

// isSecondAnswer reports whether an append was rejected because of its answer key.
func isSecondAnswer(o *event.Outcome) bool {
	return o.Code == event.IDReused && len(o.Reused) == 1 && o.Reused[0].Stream == ""
}
