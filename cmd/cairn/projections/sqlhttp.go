package projections

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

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
// disconnects. The at_time parameter corresponds to --at.
func ServeSQL(a *cli.App, w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, uiQuery))
	if err != nil {
		refuseSQL(w, http.StatusBadRequest, fmt.Errorf("read the query: %w", err))
		return
	}
	var found uiAnswer
	var warning sync.Mutex
	q := sqlcache.Question{Query: strings.TrimRight(string(text), "; \t\r\n"), Explain: cli.ExplainProjection, Warn: func(format string, args ...any) {
		warning.Lock()
		defer warning.Unlock()
		found.Warnings = append(found.Warnings, fmt.Sprintf(format, args...))
	}}
	if q.Query == "" {
		refuseSQL(w, http.StatusBadRequest, errors.New("the query is empty"))
		return
	}
	if at := r.URL.Query().Get("at_time"); at != "" {
		if q.At, err = time.Parse(time.RFC3339, at); err != nil {
			refuseSQL(w, http.StatusBadRequest, fmt.Errorf("read at_time: %w", err))
			return
		}
	}
	err = ask(r.Context(), a, &q, cli.Position{}, found.read)
	if _, wrong := errors.AsType[*sqlcache.QueryError](err); wrong {
		refuseSQL(w, http.StatusBadRequest, err)
	} else if err != nil {
		refuseSQL(w, http.StatusInternalServerError, err)
	} else {
		answerUI(w, http.StatusOK, &found)
	}
}

func (found *uiAnswer) read(answer *sqlcache.Answer) error {
	found.Columns = membersOf(answer.Columns)
	for size := 0; answer.Rows.Next(); {
		if found.More = len(found.Rows) == uiRows || size > uiBytes; found.More {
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

func refuseSQL(w http.ResponseWriter, status int, err error) {
	answerUI(w, status, map[string]string{"detail": err.Error()})
}

func answerUI(w http.ResponseWriter, status int, document any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.MarshalWrite(w, document, jsontext.AllowInvalidUTF8(true)) // an error means that the browser disconnected
}
