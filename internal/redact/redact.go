// Package redact removes credentials from text that will be shared. It recognizes them only by their position in a URL.
package redact

import "regexp"

// A password may contain any unescaped character, so the credentials extend to the last '@' in the word.
var (
	credentials = regexp.MustCompile(`://[^\s"]*@`)
	query       = regexp.MustCompile(`(://[^\s"?]*)\?[^\s"]*`)
)

// URLs redacts the user, password and query of every URL in text.
func URLs(text string) string {
	return query.ReplaceAllString(credentials.ReplaceAllString(text, "://REMOVED@"), "$1?REMOVED")
}
