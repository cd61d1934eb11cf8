package access

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"cairn/event"
)

// operatorPrefix starts every token signed by an Operator. It is followed by the Unix time in seconds and a MAC of the
// preceding text.
const operatorPrefix = prefix + "operator_"

// operatorFor is how far an operator token's timestamp may differ from the verifier's clock. It covers clock skew and
// request latency.
const operatorFor = time.Minute

// OperatorName is the display name of callers that authenticate with the cluster secret. It is reserved, so no stored
// token can use it.
const OperatorName = "operator"

// Operator signs and checks tokens with the cluster's secret, which every node knows.
type Operator struct{ keys [][]byte }

// NewOperator accepts several secrets: it signs with the first one, and accepts signatures of all.
// Without any it rejects every token.
func NewOperator(secrets ...[]byte) (*Operator, error) {
	o := &Operator{}
	for _, secret := range secrets {
		key, err := hkdf.Key(sha256.New, secret, nil, "cairn operator token", sha256.Size)
		if err != nil {
			return nil, fmt.Errorf("derive the operator's key: %w", err)
		}
		o.keys = append(o.keys, key)
	}
	return o, nil
}

// Known reports whether o has at least one cluster secret.
func (o *Operator) Known() bool { return o != nil && len(o.keys) > 0 }

// Token returns a token that is valid for a minute.
func (o *Operator) Token(now time.Time) string {
	text := operatorPrefix + strconv.FormatInt(now.Unix(), 10) + "_"
	return text + mac(o.keys[0], text)
}

func mac(key []byte, text string) string {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return letters.EncodeToString(h.Sum(nil))
}

// IsOperator reports whether a token has the form of an operator's token.
func IsOperator(token string) bool { return strings.HasPrefix(token, operatorPrefix) }

// check verifies an operator token and returns its caller.
func (o *Operator) check(token string, now time.Time) (*Caller, error) {
	if !o.Known() {
		return nil, refuse("this node has no secret with which to verify operator tokens: it needs -secret-file")
	}

	macStart := strings.LastIndexByte(token, '_') + 1
	signed := false
	for _, key := range o.keys {
		signed = signed || hmac.Equal([]byte(token[macStart:]), []byte(mac(key, token[:macStart])))
	}
	if !signed {
		return nil, refuse("it is not signed with the secret in this node's -secret-file, which differs between nodes during a rotation")
	}

	seconds, err := strconv.ParseInt(strings.Trim(token[len(operatorPrefix):macStart], "_"), 10, 64)
	if err != nil {
		return nil, refuse("it has no valid timestamp")
	}
	signedAt := time.Unix(seconds, 0)
	if now.Sub(signedAt).Abs() > operatorFor {
		return nil, refuse("it was signed at %s and is valid for one minute, but this node's time is %s", signedAt.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return &Caller{Number: event.ByOperator, Name: OperatorName, Rights: event.Rights{Admin: true}}, nil
}
