package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"time"
)

// RowsOptions selects the rows that [Client.Rows] and [Client.RowsPage] return, and the point in time.
type RowsOptions struct {
	Prefix string // return only rows whose keys have this prefix
	After  string // return only rows whose keys sort after this one, or that follow a RowPage.Next
	Limit  int    // maximum number of rows; zero means all
	// Where is a CEL filter expression over key and state, such as state.total > 100. Rows for which it is false or
	// cannot be evaluated are skipped.
	Where string
	// Params is a map or struct that Where can read as params, as in state.total > params.least. Use it for user input.
	Params any
	// Index is the name of the projection's index that sorts the rows. It excludes AtPosition and AtTime.
	Index string
	// Match is a map with a scalar for each of the leading fields of Index. A nil value selects only the rows in which the
	// field is null or missing.
	Match any
	// Range is a map[string]Range that limits the first field of Index that is not in Match. Both fields are interfaces,
	// so that RowsOptions stays comparable.
	Range any
	// Descending reverses the order of Index.
	Descending bool
	// Count makes [Client.RowsPage] set RowPage.Count. Nodes up to release 0.7 reject it.
	Count bool
	// Failed, if non-nil, receives a summary of the rows for which Where could not be evaluated. Read it after the
	// iteration. If it is nil, the first failure is logged to Config.Logger.
	Failed *FailedRows
	// Deleted, if non-nil, receives a summary of the rows that are missing because their streams were deleted. Read it
	// after the iteration.
	Deleted *DeletedRows
	// AsOf, if non-nil, receives the log position at which the rows were read, even if there are none.
	AsOf *uint64
	// HasStoppedRows, if non-nil, is set to true if any page has RowPage.HasStoppedRows.
	HasStoppedRows *bool
	StateOptions
}

// FailedRows summarizes the rows for which a filter expression could not be evaluated, for example because of a missing
// field.
type FailedRows struct {
	Rows   int    `json:"rows"`   // number of failing rows
	Key    string `json:"key"`    // key of the first failing row
	Reason string `json:"reason"` // evaluation error for the first failing row
}

// DeletedRows summarizes the rows that a historical read omits because their streams have since been deleted.
type DeletedRows struct {
	Streams int    `json:"streams"` // number of deleted streams, capped at 1,000
	Stream  string `json:"stream"`  // the first stream that was deleted
}

// add merges in the failures of a later page.
func (f *FailedRows) add(more FailedRows) {
	if f.Rows == 0 {
		f.Key, f.Reason = more.Key, more.Reason
	}
	f.Rows += more.Rows
}

// rowsPage is the page size of row iterators.
const rowsPage = 500

// Range selects the values of an index field in [RowsOptions.Range]. Nil bounds and an empty Prefix are ignored.
type Range struct {
	GT     any    `json:"gt,omitempty"`
	GTE    any    `json:"gte,omitempty"`
	LT     any    `json:"lt,omitempty"`
	LTE    any    `json:"lte,omitempty"`
	Prefix string `json:"prefix,omitempty"`
}

// RowPage is one page of a projection's rows.
type RowPage struct {
	Rows       []Row
	Next       string // RowsOptions.After for the next page; empty on the last page
	AsOf       uint64 // the position as of which the rows were read
	Log        string // ID of the log that AsOf refers to
	Generation uint64 // generation (build) of the projection
	// Count is the number of selected rows on all pages, if RowsOptions.Count is set. If CountCapped is true, there may be
	// more, because the node stops counting at 10,000 rows or after one second.
	Count       int
	CountCapped bool
	// HasStoppedRows reports that a row with RowsOptions.Prefix has stopped, so rows may be outdated, or missing from the page
	// and from Count. Nodes up to release 0.9 never set it.
	HasStoppedRows bool

	rulesID string // see pageSource
}

// RowsPage returns one page of up to o.Limit rows, which defaults to 100 and must not exceed 1,000. A page before the
// last is full, unless it reaches about 4 MiB or the node's time budget, which is one second with o.Where.
func (c *Client) RowsPage(ctx context.Context, projection string, o RowsOptions) (RowPage, error) {
	return c.fetchRows(ctx, projection, &o)
}

// Rows iterates over the rows of a projection. It fetches pages as needed, and stops at the first error.
//
// Without o.Index, the rows are in bytewise key order and all as of the same position. The iteration then fails if the
// projection gets new rules or schemas; start again in that case. An erasure affects only the pages that follow it. With
// o.Index, each page is current, so a row whose indexed fields change during the iteration may be missed or repeated.
func (c *Client) Rows(ctx context.Context, projection string, o RowsOptions) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		var source pageSource
		next := o
		next.Limit = pageLimit(o.Limit, rowsPage)
		next.Count = false
		eachPage(o.Limit, yield, func() ([]Row, bool, error) {
			page, err := c.fetchRows(ctx, projection, &next)
			if err != nil {
				return nil, false, err
			}
			if o.Index == "" {
				if err := source.advance(projection, pageSource{Generation: page.Generation, RulesID: page.rulesID}); err != nil {
					return nil, false, err
				}
			}

			next.After = page.Next
			next.Log = page.Log
			if o.Index != "" {
				next.MinPosition = page.AsOf
			} else { // a time that has not passed yet would resolve to a different position for each page
				next.AtPosition = page.AsOf
				next.AtTime = time.Time{}
			}
			return page.Rows, page.Next != "", nil
		})
	}
}

// fetchRows requests one page. After logging a failure of the filter, it sets o.Failed, so that later pages log none.
func (c *Client) fetchRows(ctx context.Context, projection string, o *RowsOptions) (RowPage, error) {
	readOptions, params := o.split()
	readOptions.Limit = o.Limit
	if err := o.encode(params); err != nil {
		return RowPage{}, err
	}

	request := c.read(projectionPath(projection)+"/rows", readOptions, params)
	request.readsRows = true
	request.shares = o.Limit <= maxSharedRows
	request.pooled = true
	resp, err := c.do(ctx, request)
	if err != nil {
		return RowPage{}, err
	}
	defer resp.release()
	form, err := decodeRowPage(resp)
	if err != nil {
		return RowPage{}, err
	}

	rows := make([]Row, len(form.Rows))
	for i := range rows {
		rows[i] = form.Rows[i].row()
		rows[i].AsOf, rows[i].Generation = form.AsOf, form.Generation
	}

	if o.Failed != nil {
		o.Failed.add(form.Failed)
	} else if form.Failed.Rows > 0 {
		o.Failed = new(FailedRows)
		c.Logger().Warn("cairn row filter failed, skipping rows", "projection", projection, "error", form.Failed.Reason)
	}
	if o.Deleted != nil && form.Deleted.Streams > 0 { // only the first page reports deleted streams
		*o.Deleted = form.Deleted
	}
	if o.AsOf != nil {
		*o.AsOf = form.AsOf
	}
	if o.HasStoppedRows != nil && form.Stopped {
		*o.HasStoppedRows = true
	}
	return RowPage{
		Rows: rows, Next: form.Next, AsOf: form.AsOf, Log: resp.header.Get(headerLog), Generation: form.Generation,
		Count: form.Count, CountCapped: form.Capped, HasStoppedRows: form.Stopped, rulesID: form.RulesID,
	}, nil
}

// encode adds the query parameters that select and sort rows to v.
func (o *RowsOptions) encode(v url.Values) error {
	for name, text := range map[string]string{"prefix": o.Prefix, "after": o.After, "where": o.Where, "index": o.Index} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, value := range map[string]any{"match": o.Match, "range": o.Range, "params": o.Params} {
		if value == nil {
			continue
		}
		text, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("encode %s: %w", name, err)
		}
		if string(text) != "null" {
			v.Set(name, string(text))
		}
	}
	if o.Count {
		v.Set("count", "true")
	}
	if o.Descending {
		v.Set("order", "desc")
	}
	return nil
}
