package projections

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection"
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
	a, origins := stateReadOf(p, key), origins(p)
	ctx, err := s.awaitState(x, p, &a)
	if err != nil {
		return err
	}
	var row rows.State
	var set rows.Origins
	if origins {
		row, set, err = s.Rows.RowOrigins(ctx, name, key, a.moment, a.least)
	} else {
		row, err = s.Rows.Row(ctx, name, key, a.moment, a.least)
	}
	if err != nil && a.moment.Version > 0 {
		v := s.Reads.View(0)
		defer v.Close()
		if version, verr := v.Version(key); verr == nil && version < a.moment.Version {
			err = fmt.Errorf("%w; stream %q is at version %d", err, key, version)
		}
	}
	if err != nil {
		return s.RowError(err, name, key)
	}
	x.SetPosition(row.AsOf)
	body := s.Budget.NewBuffer()
	defer body.Release()
	if err := body.Grow(rowRoom(&row) + 256); err != nil {
		return err
	}
	body.B = appendRow(body.B, &row)
	body.B = appendReplay(body.B, row.Replayed, row.Final)
	body.B = appendAsOf(body.B, row.AsOf, row.Generation)
	if origins {
		if err := addOrigins(body, &set); err != nil {
			return err
		}
	}
	return x.Answer(http.StatusOK, append(body.B, '}'))
}

// where compiles the "where" query parameter, a row filter. It returns nil if the parameter is absent.
func where(p *request.Params) *projection.Condition {
	if !p.Has("where") {
		return nil
	}
	c, err := projection.CompileCondition(p.Text("where"))
	if wrong, ok := errors.AsType[*projection.Error](err); ok {
		p.Fault("where", fmt.Sprintf("line %d, column %d: %s", wrong.Line, wrong.Column, wrong.Message))
	}
	return c
}

// readRows handles GET /v1/projections/{name}/rows.
func (s *Service) readRows(x *request.Exchange, name string) error {
	p := x.Params()
	a := stateReadOf(p, "")
	q := rows.Query{
		Prefix: p.Bounded("prefix", request.MaxRowKey), After: p.Bounded("after", request.MaxRowKey), At: a.moment, Bytes: request.PageBytes,
		Limit: int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows)), Where: where(p),
	}
	ctx, err := s.awaitState(x, p, &a)
	if err != nil {
		return err
	}
	page, err := s.Rows.Rows(ctx, name, q, a.least)
	if err != nil {
		return s.projectionError(err, name)
	}
	x.SetPosition(page.AsOf)
	body := s.Budget.NewBuffer()
	defer body.Release()
	body.B = append(body.B, `{"rows":[`...)
	if err := addRows(body, page.Rows); err != nil {
		return err
	}
	body.B = append(body.B, ']')
	if page.More {
		body.B = request.AppendText(append(body.B, `,"next":`...), page.Next)
	}
	if gone := &page.Deleted; gone.Streams > 0 {
		if err := body.Grow(6*len(gone.Stream) + 8*request.MaxRowKey); err != nil {
			return err
		}
		body.B = strconv.AppendInt(append(body.B, `,"deleted":{"streams":`...), int64(gone.Streams), 10)
		body.B = append(request.AppendText(append(body.B, `,"stream":`...), gone.Stream), '}')
	}
	if failed := &page.Unjudged; failed.Rows > 0 {
		if err := body.Grow(6*len(failed.Reason) + 8*request.MaxRowKey); err != nil {
			return err
		}
		body.B = strconv.AppendInt(append(body.B, `,"failed":{"rows":`...), int64(failed.Rows), 10)
		body.B = request.AppendText(append(body.B, `,"key":`...), failed.Key)
		body.B = append(request.AppendText(append(body.B, `,"reason":`...), failed.Reason), '}')
	}
	return x.Answer(http.StatusOK, append(appendAsOf(body.B, page.AsOf, page.Generation), '}'))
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
	body := s.Budget.NewBuffer()
	defer body.Release()
	body.B = append(body.B, `{"history":[`...)
	if err := s.addHistory(x, body, &page, a.ReadOptions); err != nil {
		return err
	}
	body.B = append(body.B, ']')
	if n := len(page.Entries); page.More && n > 0 {
		body.B = strconv.AppendUint(append(body.B, `,"next":`...), page.Entries[n-1].Position, 10)
	}
	return x.Answer(http.StatusOK, append(appendAsOf(body.B, page.AsOf, page.Generation), '}'))
}

// addHistory encodes the entries of a row history page into body. If the client requested a preview, it includes the
// events and may shorten the page to stay within the size limit.
func (s *Service) addHistory(x *request.Exchange, body *request.Buffer, page *rows.HistoryPage, q request.ReadOptions) error {
	form, err := s.Converter(x.Request.Context(), q)
	if err != nil {
		return err
	}
	v := s.Reads.View(0)
	defer v.Close()
	for i := range page.Entries {
		entry := &page.Entries[i]
		if err := body.Element(entryRoom(entry) + 256); err != nil {
			return err
		}
		body.B = appendEntry(body.B, entry)
		if q.Preview == 0 || !x.Caller.MayRead(entry.Stream) {
			continue
		}
		e, err := v.Event(entry.Position)
		if errors.Is(err, fsm.ErrDeleted) {
			continue
		}
		if err != nil {
			return err
		}
		sent, err := form.Convert(&e)
		if err != nil {
			return err
		}
		if err := body.Grow(sent.JSONSize() + 256); err != nil {
			return err
		}
		body.B = append(event.AppendJSON(append(body.B[:len(body.B)-1], `,"event":`...), sent.Event), '}')
		if len(body.B) > request.PageBytes && i+1 < len(page.Entries) {
			page.Entries, page.More = page.Entries[:i+1], true
			break
		}
	}
	return nil
}

// rowRoom returns an upper bound on the number of bytes that appendRow writes.
func rowRoom(r *rows.State) int {
	n := 6*len(r.Key) + len(r.Row.State) + len(r.Init) + 128
	if r.Row.Failed != nil {
		n += 6*len(r.Row.Failed.Reason) + 64
	}
	return n
}

// addRows encodes rows as JSON array elements and reserves space for the fields that follow the array.
func addRows(h *request.Buffer, rows []rows.State) error {
	for i := range rows {
		if err := h.Element(rowRoom(&rows[i])); err != nil {
			return err
		}
		h.B = append(appendRow(h.B, &rows[i]), '}')
	}
	return h.Grow(8 * request.MaxRowKey)
}

// appendRow appends a row as an object without its closing brace.
func appendRow(dst []byte, r *rows.State) []byte {
	state := r.Row.State
	if state == nil {
		state = r.Init
	}
	dst = request.AppendText(append(dst, `{"key":`...), r.Key)
	dst = append(append(dst, `,"state":`...), state...)
	dst = strconv.AppendUint(append(dst, `,"events":`...), r.Row.Events, 10)
	dst = strconv.AppendUint(append(dst, `,"position":`...), r.Row.Last, 10)
	if failed := r.Row.Failed; failed != nil {
		dst = strconv.AppendUint(append(dst, `,"failed":{"position":`...), failed.Position, 10)
		dst = append(request.AppendText(append(dst, `,"reason":`...), failed.Reason), '}')
	}
	return dst
}

func appendAsOf(dst []byte, position, generation uint64) []byte {
	dst = strconv.AppendUint(append(dst, `,"as_of":`...), position, 10)
	return strconv.AppendUint(append(dst, `,"generation":`...), generation, 10)
}

// entryRoom returns an upper bound on the number of bytes that appendEntry writes.
func entryRoom(e *rows.HistoryEntry) int {
	return 6*(len(e.Type)+len(e.Stream)+len(e.By)) + len(e.State) + len(e.Before) + 192
}

func appendEntry(dst []byte, e *rows.HistoryEntry) []byte {
	dst = appendEntryHead(dst, e)
	if e.Before != nil {
		dst = append(append(dst, `,"before":`...), e.Before...)
	}
	if e.State == nil {
		return append(dst, `,"ended":true}`...)
	}
	dst = append(append(dst, `,"state":`...), e.State...)
	return append(dst, '}')
}
