package reads

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"time"

	"cairn/event"
	"cairn/httpapi/request"
	"cairn/internal/conversation"
)

const (
	// searchTurn is the time slice after which a text search yields to other large reads.
	searchTurn = 20 * time.Millisecond
	// searchTime is the time after which a page of search results ends, even if it is empty, so that the client can
	// show progress.
	searchTime = time.Second
	minText    = 2 // minimum search length in characters; a single character would match nearly every event
)

// textSearch is a case-insensitive substring search in event data and metadata. It matches decoded JSON values, not
// field names or escape sequences.
type textSearch struct {
	text  []byte // the search text in lower case
	begun time.Time
}

// searched parses the "text" query parameter. It returns nil if the parameter is absent.
func searched(p *request.Params) *textSearch {
	if !p.Has("text") {
		return nil
	}
	text := strings.ToLower(p.Bounded("text", event.MaxID))
	if len([]rune(text)) < minText {
		p.Fault("text", "must have at least two characters")
	}
	return &textSearch{text: []byte(text), begun: time.Now()}
}

// finds reports whether the search text equals e's ID or occurs in its data, metadata or agent conversation messages.
func (t *textSearch) finds(e *event.Event) bool {
	if strings.EqualFold(e.ID, string(t.text)) || conversation.Mentions(e, string(t.text)) {
		return true
	}
	if conversation.IsCheckpoint(e) { // agent checkpoints repeat earlier messages, so every later checkpoint would match too
		return false
	}
	if t.inValues(e.Meta) {
		return true
	}
	if e.ContentType != "" {
		return strings.HasPrefix(e.ContentType, "text/") && bytes.Contains(bytes.ToLower(e.Data), t.text)
	}
	return t.inValues(e.Data)
}

// inValues reports whether a string or number in a JSON document contains the search text.
func (t *textSearch) inValues(document []byte) bool {
	lowered := bytes.ToLower(document)
	// Fast path: without escape sequences, a match must appear literally in the document.
	if !bytes.Contains(lowered, t.text) && bytes.IndexByte(lowered, '\\') < 0 {
		return false
	}
	dec := jsontext.NewDecoder(bytes.NewReader(document), jsontext.AllowDuplicateNames(true))
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return false // end of the document
		}
		container, tokensRead := dec.StackIndex(dec.StackDepth())
		isName := container == '{' && tokensRead%2 == 1 // names and values alternate in an object
		isStringOrNumber := token.Kind() == '"' || token.Kind() == '0'
		if isStringOrNumber && !isName && strings.Contains(strings.ToLower(token.String()), string(t.text)) {
			return true
		}
	}
}

// isOver reports whether the current page has used up searchTime.
func (t *textSearch) isOver() bool { return time.Since(t.begun) > searchTime }
