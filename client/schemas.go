package client

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"cairn/event"
)

// numbered fills in the schema version from c.Schemas for events that specify none. It copies the slice before
// modifying it.
func (c *Config) numbered(events []event.Event) []event.Event {
	copied := false
	for i := range events {
		n := c.Schemas[events[i].Type]
		if n == 0 || events[i].Schema != 0 {
			continue
		}
		if !copied {
			events = slices.Clone(events)
			copied = true
		}
		events[i].Schema = n
	}
	return events
}

// pinsHeader encodes c.Schemas for the Cairn-Schemas header. A node needs all pins to interpret an event of a renamed type,
// because the pin may be under another name.
func (c *Config) pinsHeader() string {
	if len(c.Schemas) == 0 {
		return "none"
	}
	var pins []string
	for typ, number := range c.Schemas {
		pins = append(pins, fmt.Sprintf("%s:%d", url.PathEscape(typ), number))
	}
	slices.Sort(pins)
	return strings.Join(pins, ",")
}

// readAs adds query parameters that request events in the schema versions of c.Schemas. It adds none for raw reads,
// which return events as stored.
func (c *Config) readAs(to url.Values, raw bool) url.Values {
	if len(c.Schemas) == 0 || raw {
		return to
	}
	if to == nil {
		to = url.Values{}
	}
	for typ, number := range c.Schemas {
		to.Add("schema", fmt.Sprintf("%s:%d", typ, number))
	}
	slices.Sort(to["schema"])
	return to
}

// IsSchemaUnknown reports whether a schema version in Config.Schemas does not exist, or an event with a later version
// cannot be converted to it. The EventType, Schema and EventPosition fields of the *[Problem] identify the event.
func IsSchemaUnknown(err error) bool { return isRefused(err, CodeSchemaUnknown) }
