package appendjson

import (
	"context"
	"net/url"
)

// An answer key lets a job store only one append. It is sent as a header, because older nodes ignore those.
const (
	// AnswerHeader is the request header with the percent-encoded answer key.
	AnswerHeader = "Cairn-Answer-Key"
	// TokenScope follows a key in AnswerHeader that is unique for the caller's token instead of the selection of a read.
	TokenScope = ";scope=token"
)

type answerContextKey struct{}

// Answering returns a context in which the Go client's appends have an answer key. scope is empty or TokenScope.
func Answering(ctx context.Context, key, scope string) context.Context {
	return context.WithValue(ctx, answerContextKey{}, url.PathEscape(key)+scope)
}

// AnswerOf returns the value of AnswerHeader for the appends in ctx, or "".
func AnswerOf(ctx context.Context) string {
	value, _ := ctx.Value(answerContextKey{}).(string)
	return value
}
