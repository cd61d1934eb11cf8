package idempotency

import "strings"

// An administrative call takes effect at most once, because its digest is an answer key: the log accepts only one command with it.
// A call may need other commands before that one, which are its steps. A step is rejected once the log has the call's digest, but
// does not store it.

const stepMark = "step:" // with a digest, it is longer than the hash that is an ordinary append key

// AsStep marks an append key, which may be empty, as that of a step of the call with this digest.
func AsStep(appendKey string, digest [AnswerBytes]byte) string {
	return stepMark + string(digest[:]) + appendKey
}

// SplitStep reverses AsStep. digest is empty if the command is not a step.
func SplitStep(key string) (appendKey, digest string) { return splitMarked(key, stepMark) }

func splitMarked(key, mark string) (appendKey, digest string) {
	rest, isMarked := strings.CutPrefix(key, mark)
	if !isMarked || len(rest) < AnswerBytes {
		return key, ""
	}
	return rest[AnswerBytes:], rest[:AnswerBytes]
}
