package idempotency

// Event IDs are unique only within a stream, so they cannot deduplicate a job whose second run writes to other streams. An
// answer key can: the log accepts only one append with it. The node that receives the request hashes the key with its scope,
// and adds the digest to event.Append.Key. The log stores that in the header of the first event, which survives erasure and
// deletion, and from which the index is rebuilt.

const (
	// AnswerBytes is the length of an answer key's digest.
	AnswerBytes = 16

	answerMark = "answer:" // with a digest, it is longer than the hash that is an append key's only other form
)

// WithAnswer adds the digest of an answer key to an append key, which may be empty.
func WithAnswer(appendKey string, digest [AnswerBytes]byte) string {
	return answerMark + string(digest[:]) + appendKey
}

// SplitAnswer reverses WithAnswer. digest is empty if the append has no answer key.
func SplitAnswer(stored string) (appendKey, digest string) { return splitMarked(stored, answerMark) }
