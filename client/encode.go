package client

import (
	"fmt"
	"net/url"

	"cairn/event"
	"cairn/event/appendjson"
)

// EncodeEvent appends an event to dst in the JSON form in which it can be appended again. `cairn import`
// reads such events, one on each line. The form has no position, version and time. An erased event is
// marked as erased, and stays so where it is imported.
func EncodeEvent(dst []byte, e *event.Event) ([]byte, error) {
	w := appendjson.Encoder{B: dst, MarksErased: true}
	w.Event(e, true)
	return w.B, w.Err
}

// filterParameters adds a filter to the parameters of GET /v1/events. The filter's stream is not one of
// them: it is part of the path.
func filterParameters(f *event.Filter, to url.Values) error {
	if f.Query.Category != "" || f.Query.Streams != nil {
		return fmt.Errorf("a query that names streams or a category can't be part of a filter: use Query, or the filter's own fields")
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
			to.Set("system", "false") // a query never matches events of the store's own streams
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
