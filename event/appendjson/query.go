package appendjson

import (
	"errors"

	"cairn/event"
)

// Query appends a query.
func (w *Encoder) Query(q event.Query) {
	w.Raw(`{"items":`)
	list(w, q.Items, func(item *event.QueryItem) {
		w.Raw("{")
		if len(item.Types) > 0 {
			w.Raw(`"types":`)
			w.texts(item.Types)
		}
		if len(item.Tags) > 0 {
			if len(item.Types) > 0 {
				w.Raw(",")
			}
			w.Raw(`"tags":`)
			w.texts(item.Tags)
		}
		w.Raw("}")
	})
	w.Member("category", q.Category)
	w.Member("stream_prefix", q.StreamPrefix)
	if q.Streams != nil { // send an empty list too, so that the cluster rejects it as a likely mistake
		w.Raw(`,"streams":`)
		w.texts(q.Streams)
	}
	w.Raw("}")
}

// DecodeQuery decodes a query. It stops storing items beyond event.MaxQueryTerms, because decoded terms use many times
// more memory than their JSON.
func DecodeQuery(d *event.Decoder) (event.Query, error) {
	var q event.Query
	terms := 0
	raw, err := d.Raw()
	if err != nil {
		return q, err
	}

	err = event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		if name != "items" {
			return decodeStreamRestriction(d, name, &q)
		}
		return d.Array("must be an array", func() error {
			if terms > event.MaxQueryTerms { // over the limit, only count the terms for the error
				n, err := d.CountTexts()
				terms += 1 + n
				return err
			}
			raw, err := d.Raw()
			if err != nil {
				return err
			}
			item, err := decodeQueryItem(raw)
			terms += 1 + len(item.Types) + len(item.Tags)
			if terms <= event.MaxQueryTerms {
				q.Items = append(q.Items, item)
			}
			return err
		})
	})
	if err == nil && terms > event.MaxQueryTerms {
		err = &event.TooLargeError{Field: "items", Size: terms, Limit: event.MaxQueryTerms}
	}
	return q, nested(err)
}

// decodeStreamRestriction decodes a field that limits q to certain streams. It rejects an empty value, which would
// accidentally match every stream.
func decodeStreamRestriction(d *event.Decoder, name string, q *event.Query) error {
	var err error
	var isEmpty bool
	switch name {
	case "category":
		err = d.Text(&q.Category)
		isEmpty = q.Category == ""
	case "stream_prefix":
		err = d.Text(&q.StreamPrefix)
		isEmpty = q.StreamPrefix == ""
	case "streams":
		err = d.Texts(&q.Streams, event.MaxQueryTerms)
		isEmpty = len(q.Streams) == 0
	default:
		return event.ErrUnknownMember
	}
	if err != nil {
		return err
	}
	if isEmpty {
		return errors.New("must not be empty: leave it out to match all streams")
	}
	return nil
}

func decodeQueryItem(raw []byte) (event.QueryItem, error) {
	var item event.QueryItem
	err := event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		switch name {
		case "types":
			return d.Texts(&item.Types, event.MaxQueryTerms)
		case "tags":
			return d.Texts(&item.Tags, event.MaxQueryTerms)
		}
		return event.ErrUnknownMember
	})
	return item, nested(err)
}

// nested strips the placeholder field name "body" from an error, so that the enclosing DecodeObject can add the real
// field name.
func nested(err error) error {
	if invalid, ok := errors.AsType[*event.InvalidError](err); ok && invalid.Field == "body" {
		return errors.New(invalid.Reason)
	}
	return err
}
