package projections

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// pathKey returns the row key in the path.
func pathKey(x *request.Exchange) (string, error) {
	key, err := x.PathText("key")
	if err != nil {
		return "", err
	}
	return key, request.CheckText("key", key, request.MaxRowKey)
}

// readRow handles GET /v1/projections/{name}/rows/{key}.
func (s *Service) readRow(x *request.Exchange, name string) error {
	key, err := pathKey(x)
	if err != nil {
		return err
	}
	p := x.Params()
	a, origins := stateReadOf(p, key), p.Flag("origins")
	ctx, err := s.awaitState(x, p, &a)
	if err != nil {
		return err
	}
	mismatch := s.checkDecider(x, name)
	var row rows.State
	var set rows.Origins
	if origins {
		row, set, err = s.Rows.RowOrigins(ctx, name, key, a.moment, a.least)
	} else {
		row, err = s.Rows.Row(ctx, name, key, a.moment, a.least)
	}
	if mismatch := cmp.Or(mismatch, s.checkDecider(x, name)); mismatch != nil { // a new definition may go live during the read
		return mismatch
	}
	if err != nil && a.moment.Version > 0 {
		v := s.Reads.View(0)
		defer v.Close()
		if version, verr := v.Version(key); verr == nil && version < a.moment.Version {
			err = fmt.Errorf("%w; stream %q is at version %d", err, key, version)
		}
	}
	hasBasis := row.ByStream && a.moment == rows.Moment{}
	read := event.Condition{Kind: event.UnchangedSince, Projection: name, Stream: key, After: row.AsOf}
	if err != nil && !hasBasis {
		return s.RowError(err, name, key)
	}
	x.SetPosition(row.AsOf)
	if err != nil {
		return x.WithValidity(s.RowError(err, name, key), &read, row.AsOf)
	}
	answer := RowState{
		Row:        rowOf(row),
		Replayed:   row.Replayed,
		Final:      row.Final,
		AsOf:       AsOf(row.AsOf),
		Generation: Generation(row.Generation),
	}
	if origins {
		answer.Origins = originsOf(&set)
	}
	if hasBasis {
		if answer.Validity, err = x.Validity(&read, row.AsOf); err != nil {
			return err
		}
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

// readRows handles GET /v1/projections/{name}/rows.
func (s *Service) readRows(x *request.Exchange, name string) error {
	p := x.Params()
	a := stateReadOf(p, "")
	q := rowQueryOf(p, a.moment)
	ctx, err := s.awaitState(x, p, &a)
	if err != nil {
		return err
	}
	line, isShared := x.Writer.(request.LimitedWriter)
	if isShared {
		q.Bytes = line.MaxBody()
	}
	page, err := s.Rows.Rows(ctx, name, q, a.least)
	if err != nil {
		return s.projectionError(err, name)
	}
	if isShared && page.ExceedsBytes { // the client repeats the read with a request of its own
		x.WriteHeader(http.StatusSeeOther)
		return nil
	}
	if page.UnmatchedPattern {
		x.WarnOfPrefix(q.Prefix)
	}
	x.SetPosition(page.AsOf)
	answer := RowPage{AsOf: AsOf(page.AsOf), Generation: Generation(page.Generation), RulesID: RulesID(page.RulesID)}
	answer.HasStoppedRows = page.HasStoppedRows
	if page.More {
		answer.Next = page.Next
	}
	if q.Count {
		answer.Count = new(uint64(page.Count.Rows))
		answer.CountCapped = page.Count.Capped
	}
	if gone := &page.Deleted; gone.Streams > 0 {
		answer.Deleted.Streams, answer.Deleted.Stream = uint64(gone.Streams), apischema.StreamName(gone.Stream)
	}
	if failed := &page.Unjudged; failed.Rows > 0 {
		answer.Failed.Rows = uint64(failed.Rows)
		answer.Failed.Key = RowKey(failed.Key)
		answer.Failed.Reason = failed.Reason
	}
	body, err := encodeRowPage(&answer, page.Rows)
	if err != nil {
		return err
	}
	if err := x.Hold(len(body)); err != nil {
		return err
	}
	return x.Answer(http.StatusOK, body)
}

// encodeRowPage encodes a page that lacks its rows. It copies their states, which are canonical JSON, whereas the general encoder
// would parse each one again.
func encodeRowPage(page *RowPage, states []rows.State) ([]byte, error) {
	const begin = `{"rows":[`
	const rowOverhead = 80
	withoutRows, err := request.Encode(page)
	if err != nil {
		return nil, err
	}
	size := len(withoutRows) + len("\n")
	for i := range states {
		size += len(states[i].Key) + len(states[i].Row.State) + rowOverhead
	}

	b := append(make([]byte, 0, size), begin...)
	for i := range states {
		if i > 0 {
			b = append(b, ',')
		}
		s := &states[i]
		if s.Row.State == nil || s.Row.Failed != nil {
			encoded, err := request.Encode(rowOf(*s))
			if err != nil {
				return nil, err
			}
			b = append(b, encoded...)
			continue
		}
		b = request.AppendText(append(b, `{"key":`...), s.Key)
		b = append(append(b, `,"state":`...), s.Row.State...)
		b = strconv.AppendUint(append(b, `,"events":`...), s.Row.Events, 10)
		b = strconv.AppendUint(append(b, `,"position":`...), s.Row.Last, 10)
		b = append(b, '}')
	}
	return append(b, withoutRows[len(begin):]...), nil
}

// rowHistory handles GET /v1/projections/{name}/rows/{key}/history.
func (s *Service) rowHistory(x *request.Exchange, name string) error {
	key, err := pathKey(x)
	if err != nil {
		return err
	}
	p := x.Params()
	a := stateReadOf(p, "")
	a.After = p.Position("after", 0)
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	ctx, err := s.awaitState(x, p, &a)
	if err != nil {
		return err
	}
	page, err := s.Rows.History(ctx, name, key, a.After.N, limit, request.PageBytes, a.least)
	if err != nil {
		return s.RowError(err, name, key)
	}
	x.SetPosition(page.AsOf)
	answer := historyPage{RowHistory: RowHistory{AsOf: AsOf(page.AsOf), Generation: Generation(page.Generation), RulesID: RulesID(page.RulesID)}}
	if answer.History, err = s.historyOf(x, page.Entries, a.ReadOptions); err != nil {
		return err
	}
	if n := len(answer.History); n > 0 && (page.More || n < len(page.Entries)) {
		answer.Next = page.Entries[n-1].Position
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

// historyPage is a RowHistory whose events are already encoded.
type historyPage struct {
	History []historyEntry `json:"history"`
	RowHistory
}

type historyEntry struct {
	HistoryEntry
	Event jsontext.Value `json:"event,omitzero"`
}

// historyOf converts the entries of a row history page. If the client requested a preview, it includes the events and
// may omit the last entries to stay within the size limit.
func (s *Service) historyOf(x *request.Exchange, entries []rows.HistoryEntry, q request.ReadOptions) (all []historyEntry, err error) {
	converter, err := s.Converter(x.Request.Context(), q)
	if err != nil {
		return nil, err
	}
	v := s.Reads.View(0)
	defer v.Close()
	size := 0
	for i, entry := range entries {
		all = append(all, historyEntry{HistoryEntry: HistoryEntry{
			Position: apischema.Position(entry.Position),
			Version:  apischema.Version(entry.Version),
			Type:     entry.Type,
			Stream:   apischema.StreamName(entry.Stream),
			Time:     apischema.TimeOf(entry.Time), By: entry.By, Before: entry.Before, State: entry.State, Ended: entry.State == nil,
		}})
		size += len(entry.Before) + len(entry.State)
		if q.Preview == 0 || !x.Caller.MayRead(entry.Stream) {
			continue
		}
		e, err := v.Event(entry.Position)
		if errors.Is(err, fsm.ErrDeleted) {
			continue
		}
		if err != nil {
			return nil, err
		}
		sent, err := converter.Converted(&e)
		if err != nil {
			return nil, err
		}
		all[i].Event = event.AppendJSON(nil, sent)
		size += len(all[i].Event)
		if size > request.PageBytes {
			break
		}
	}
	return all, nil
}

func rowsOf(states []rows.State) []Row {
	all := make([]Row, len(states))
	for i := range states {
		all[i] = rowOf(states[i])
	}
	return all
}

func rowOf(r rows.State) Row {
	row := Row{Key: RowKey(r.Key), State: r.Row.State, Events: r.Row.Events, Position: r.Row.Last}
	if row.State == nil {
		row.State = r.Init
	}
	if failed := r.Row.Failed; failed != nil {
		row.Failed = Failure{apischema.Position(failed.Position), failed.Reason}
	}
	return row
}
