package request

import "cairn/event"

// ReadJSON is like ReadBody, but requires the Content-Type application/json.
func (x *Exchange) ReadJSON(limit int) (*Buffer, error) {
	if _, err := x.MediaType(MediaJSON[0]); err != nil {
		return nil, err
	}
	return x.ReadBody(limit)
}

// ReadObject reads a JSON object body, limited to most bytes, and calls member for each field. The body may be empty.
// The Content-Type is required even then, because browsers send cross-origin requests without one with no CORS
// preflight.
func (x *Exchange) ReadObject(most int, member func(name string, d *event.Decoder) error) error {
	body, err := x.ReadJSON(most)
	if err != nil {
		return err
	}
	defer body.Release()
	if len(body.B) == 0 {
		return nil
	}
	if err := event.DecodeObject(body.B, member); err != nil {
		return RequestError(err)
	}
	return nil
}

// ReadMember reads a JSON object body whose only allowed field is name. The field and the body are optional.
func (x *Exchange) ReadMember(name string, read func(*event.Decoder) error) error {
	return x.ReadObject(FreeBytes, func(given string, d *event.Decoder) error {
		if given != name {
			return event.ErrUnknownMember
		}
		return read(d)
	})
}

// ReadEmpty reads a body that must be empty or an empty JSON object.
func (x *Exchange) ReadEmpty() error {
	return x.ReadObject(FreeBytes, func(string, *event.Decoder) error { return event.ErrUnknownMember })
}
