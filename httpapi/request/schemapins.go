package request

import (
	"net/url"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// HeaderPins lists all schema versions that a client pins.
const HeaderPins = "Cairn-Schemas"

// HeaderPins parses the request's HeaderPins.
func (x *Exchange) HeaderPins() (SchemaNumbers, error) {
	header := x.Request.Header[HeaderPins]
	list := strings.Join(header, ",")
	if len(header) == 0 || list == "none" {
		return nil, nil
	}
	pins := SchemaNumbers{}
	for item := range strings.SplitSeq(list, ",") {
		pin, err := url.PathUnescape(strings.TrimSpace(item))
		if err == nil {
			err = pins.Add(pin)
		}
		if err != nil {
			return nil, Problemf(api.CodeInvalidRequest, "%s: %v", HeaderPins, err)
		}
	}
	return pins, nil
}

// CheckRowUnits returns a *projection.UnitError if a client with the given pins must not decide on a projection's rows. In an
// older cluster it accepts all, because a definition could not list its readers.
func (n *Node) CheckRowUnits(name string, pins SchemaNumbers) error {
	if n.Reads.ClusterVersion() < event.ClusterVersionPinnedProjections {
		return nil
	}
	return n.Reads.Catalog().CheckUnits(name, pins)
}
