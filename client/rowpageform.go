package client

import "encoding/json/v2"

// rowPageForm is the JSON encoding of a RowPage.
type rowPageForm struct {
	Rows    []rowForm   `json:"rows"`
	Next    string      `json:"next"`
	Count   int         `json:"count"`
	Capped  bool        `json:"count_capped"`
	Stopped bool        `json:"has_stopped_rows"`
	Failed  FailedRows  `json:"failed"`
	Deleted DeletedRows `json:"deleted"`
	AsOf    uint64      `json:"as_of"`
	pageSource
}

// decodeRowPage decodes a response with a page of rows. The result shares no memory with it.
func decodeRowPage(resp *response) (form rowPageForm, err error) {
	if form, ok := parseRowPage(resp.body); ok {
		return form, nil
	}
	err = resp.decode(&form)
	return form, err
}

// parseRowPage is a fast path for the exact layout in which nodes write healthy rows. If it accepts body, its result is that of the
// general decoder.
func parseRowPage(body []byte) (form rowPageForm, ok bool) {
	p := eventParser{parser: parser{rest: body}}
	p.literal(`{"rows":[`)
	rows := make([]rowForm, 0, 32)
	for more := !p.optional(`]`); more && !p.failed; {
		var row rowForm
		p.literal(`{"key":`)
		row.Key = string(p.plain())
		p.literal(`,"state":`)
		row.State = p.compactValue()
		p.literal(`,"events":`)
		row.Events = p.number()
		p.literal(`,"position":`)
		row.Position = p.number()
		rows = append(rows, row)
		more = p.optional(`},`)
		if !more {
			p.literal(`}]`)
		}
	}
	if p.failed {
		return form, false
	}
	err := json.Unmarshal(append([]byte(`{"rows":null`), p.rest...), &form)
	form.Rows = rows
	return form, err == nil
}

// compactValue reads a JSON value that afterValue can skip, and returns a copy.
func (p *eventParser) compactValue() []byte {
	if p.failed {
		return nil
	}
	rest := afterValue(p.rest, 1)
	p.failed = rest == nil
	value := append([]byte(nil), p.rest[:len(p.rest)-len(rest)]...)
	p.rest = rest
	return value
}
