package request

import (
	"bytes"
	"errors"
	"net/http"
)

// Lists is like Reads for a route that responds with AnswerList.
func Lists(own ...Param) []Param {
	return Reads(append(own,
		Param{"after", "string", "Cursor of the previous page. The `next` URL sets it."},
		Param{"limit", "uint min=1 max=10000", "Maximum number of items per page. If omitted, the whole list is streamed."},
	)...)
}

// ListLimit returns the limit for AnswerList.
func (p *Params) ListLimit() int { return int(p.Number("limit", 0, 1, MaxLimit)) }

// AddItem adds an item to a list. cursor is the value of the after parameter that continues the list after it. AddItem
// may wait for the client, so the caller must not hold a view.
type AddItem func(item any, cursor string) error

var errPageFull = errors.New("the page is full")

// AnswerList responds with the object page, whose first empty array it fills with the items that each adds. each must
// stop at the first error of add and return it. If limit is 0, the list is complete. Otherwise a next member links to
// any further items, and items with the same cursor stay on one page. A long list is sent in pieces, unless the client
// needs its length.
func (x *Exchange) AnswerList(page any, limit int, each func(add AddItem) error) error {
	empty, err := Encode(page)
	if err != nil {
		return err
	}
	head, tail, _ := bytes.Cut(empty, []byte("[]"))
	out := x.Budget().NewBuffer()
	defer out.Release()
	out.B = append(append(out.B, head...), '[')
	count := 0
	lastCursor := ""
	err = each(func(item any, cursor string) error {
		if limit > 0 && count >= limit && cursor != lastCursor {
			return errPageFull
		}
		encoded, err := Encode(item)
		if err != nil {
			return err
		}
		if count > 0 {
			out.B = append(out.B, ',')
		}
		count++
		lastCursor = cursor
		if err := out.Add(encoded); err != nil {
			return err
		}
		if len(out.B) < SendPiece || x.NeedsLength() {
			return nil
		}
		x.Header()["Content-Type"] = MediaJSON
		x.Access.EndWithToken()
		if err := x.Request.Context().Err(); err != nil {
			return Gone(err)
		}
		return x.SendLines(out)
	})
	out.B = append(out.B, ']')
	if errors.Is(err, errPageFull) {
		out.B = AppendText(append(out.B, `,"next":`...), x.NextAfter(lastCursor))
	} else if err != nil {
		return err
	}

	out.B = Newline(append(out.B, tail...))
	if x.Status == 0 {
		return x.Answer(http.StatusOK, out.B)
	}
	return x.SendLines(out)
}

// AnswerSorted is AnswerList for items in memory. Their cursors must ascend, and after is that of the previous page.
// It omits the items whose cursor is empty.
func AnswerSorted[T any](x *Exchange, page any, after string, limit int, items []T, form func(T) (item any, cursor string)) error {
	return x.AnswerList(page, limit, func(add AddItem) error {
		for i := range items {
			item, cursor := form(items[i])
			if cursor <= after {
				continue
			}
			if err := add(item, cursor); err != nil {
				return err
			}
		}
		return nil
	})
}
