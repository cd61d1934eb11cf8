package reads

import (
	"bytes"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
	"cairn/httpapi/request"
	"cairn/internal/conversation"
)

const (
	// searchTurn is how long a search reads before others that read much have their turn.
	searchTurn = 20 * time.Millisecond
	// searchTime is after how long a page of a search ends, also without an event, so that a person sees how far it is.
	searchTime = time.Second
	minText    = 2 // characters: one would be in nearly every event
)

// textSearch finds a text in the data and meta of events. It looks at values as they are read,
// not at escapes or names of members. Large and small letters are the same.
type textSearch struct {
	text        []byte // in small letters
	page, begun time.Time
}

// searched returns the search that a request asks for, nil if it asks for none.
func searched(p *request.Params) *textSearch {
	if !p.Has("text") {
		return nil
	}
	text := strings.ToLower(p.Bounded("text", event.MaxID))
	if len([]rune(text)) < minText {
		p.Fault("text", "must have at least two characters")
	}
	return &textSearch{text: []byte(text), page: time.Now()}
}

// finds reports whether an event has the text in its data, in its meta or in what was said, or has it as its id.
func (t *textSearch) finds(e *event.Event) bool {
	if strings.EqualFold(e.ID, string(t.text)) || conversation.Mentions(e, string(t.text)) {
		return true
	}
	if conversation.IsCheckpoint(e) { // each later one would be found, too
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

// inValues reports whether a value in a JSON document has the text.
func (t *textSearch) inValues(document []byte) bool {
	small := bytes.ToLower(document)
	// Without escapes, a value that has the text is written like that.
	if !bytes.Contains(small, t.text) && bytes.IndexByte(small, '\\') < 0 {
		return false
	}
	dec := jsontext.NewDecoder(bytes.NewReader(document), jsontext.AllowDuplicateNames(true))
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return false // that is the end
		}
		kind, n := dec.StackIndex(dec.StackDepth())
		isName := kind == '{' && n%2 == 1
		if k := token.Kind(); (k == '"' || k == '0') && !isName && strings.Contains(strings.ToLower(token.String()), string(t.text)) {
			return true
		}
	}
}

// isTired reports whether others should have their turn.
func (t *textSearch) isTired() bool { return time.Since(t.begun) > searchTurn }

// isOver reports whether the page should end.
func (t *textSearch) isOver() bool { return time.Since(t.page) > searchTime }
