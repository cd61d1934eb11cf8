package projections

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/sqlcache"
)

// These constants limit SQL queries from the web UI, because the browser holds the whole result in memory.
const (
	uiQuery = 1 << 20 // maximum query length in bytes
	uiRows  = 50_000
	uiBytes = 32 << 20 // maximum total size of the result values
)

// uiAnswer is the JSON response to a SQL query from the web UI.
type uiAnswer struct {
	Columns  []string           `json:"columns"`
	Rows     [][]jsontext.Value `json:"rows"`
	More     bool               `json:"more"` // the result was truncated at uiRows or uiBytes
	Warnings []string           `json:"warnings"`
}

// ServeSQL runs the query in the request body, as `cairn sql` does. Queries run here rather than on the nodes, because
// their cost is unbounded and erasures would have to cover the tables. A query is cancelled when the browser
// disconnects. The parameters at_time and at_position correspond to --at and --at-position.
func ServeSQL(a *cli.App, w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, uiQuery)
	var document any
	document, err := querySQL(a, r)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		status := http.StatusInternalServerError
		if cli.Is[*sqlcache.QueryError](err) {
			status = http.StatusBadRequest
		}
		w.WriteHeader(status)
		document = map[string]string{"detail": err.Error()}
	}
	_ = json.MarshalWrite(w, document, jsontext.AllowInvalidUTF8(true)) // an error means that the browser disconnected
}

func querySQL(a *cli.App, r *http.Request) (*uiAnswer, error) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, &sqlcache.QueryError{Reason: "read the query: " + err.Error()}
	}
	var found uiAnswer
	var warning sync.Mutex
	q := sqlcache.Question{
		Query:   strings.TrimRight(string(text), "; \t\r\n"),
		Explain: cli.ExplainProjection,
		Warn: func(format string, args ...any) {
			warning.Lock()
			defer warning.Unlock()
			found.Warnings = append(found.Warnings, fmt.Sprintf(format, args...))
		},
	}
	if q.Query == "" {
		return nil, &sqlcache.QueryError{Reason: "the query is empty"}
	}
	if at := r.URL.Query().Get("at_time"); at != "" {
		if q.At, err = time.Parse(time.RFC3339, at); err != nil {
			return nil, &sqlcache.QueryError{Reason: "read at_time: " + err.Error()}
		}
	}
	var position cli.Position
	if at := r.URL.Query().Get("at_position"); at != "" {
		position, err = cli.ParsePosition(at)
		if err != nil {
			return nil, &sqlcache.QueryError{Reason: "read at_position: " + err.Error()}
		}
		q.AtPosition = position.Position
	}
	return &found, ask(r.Context(), a, &q, position, found.read)
}

func (found *uiAnswer) read(answer *sqlcache.Answer) error {
	found.Columns = membersOf(answer.Columns)
	size := 0
	for answer.Rows.Next() {
		found.More = len(found.Rows) == uiRows || size > uiBytes
		if found.More {
			break
		}
		cells, err := answer.Values()
		if err != nil {
			return err
		}
		row := make([]jsontext.Value, len(cells))
		for i := range cells {
			row[i], _ = resultValue(cells[i])
			size += len(row[i])
		}
		found.Rows = append(found.Rows, row)
	}
	return answer.Rows.Err()
}
