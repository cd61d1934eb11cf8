package client

import (
	"fmt"
	"net/url"

	"cairn/event"
	"cairn/event/appendjson"
)

// EncodeEvent appends e to dst as JSON, in the format that `cairn import` reads (one event per line). The encoding
// omits position, version and time. An erased event is marked as such and remains erased after an import.
func EncodeEvent(dst []byte, e *event.Event) ([]byte, error) {
	w := appendjson.Encoder{B: dst, MarksErased: true}
	w.Event(e, true)
	return w.B, w.Err
}

// filterParameters encodes f as query parameters for GET /v1/events. It omits f.Stream, which belongs in the path.
func filterParameters(f *event.Filter, to url.Values) error {
	if f.Query.NamesStreams() || f.Query.Streams != nil {
		return fmt.Errorf("a query that names streams, a stream prefix or a category can't be part of a filter: use Query, or the filter's own fields")
	}
	switch len(f.Query.Items) {
	case 0:
	case 1:
		for _, typ := range f.Query.Items[0].Types {
			to.Add("type", typ)
		}
		for _, tag := range f.Query.Items[0].Tags {
			to.Add("tag", tag)
		}
		if len(to["type"])+len(to["tag"]) == 0 {
			to.Set("system", "false") // a query never matches system events
		}
	default:
		return fmt.Errorf("a filter can have one query item, not %d; use Query for several", len(f.Query.Items))
	}
	set := func(name, value string) {
		if value != "" {
			to.Set(name, value)
		}
	}
	set("category", f.Category)
	set("stream_prefix", f.StreamPrefix)
	for i, text := range f.Attributes() {
		set(event.Attributes[i].Name, *text)
	}
	if f.FromTime != 0 {
		to.Set("from_time", event.FormatTime(f.FromTime))
	}
	if f.ToTime != 0 {
		to.Set("to_time", event.FormatTime(f.ToTime))
	}
	return nil
}
