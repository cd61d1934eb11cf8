package appends

import "cairn/httpapi/request"

// Clients send their pins in a header, because older nodes ignore it. The "schema" parameter would fail every append while
// one pinned version is not registered, and it cannot declare that a client has no pins.
var paramPins = request.Param{Name: request.HeaderPins, Form: "string min=1", Text: "All schema versions that the client pins, such as " +
	"`OrderPlaced:1,Paid:2` with percent-encoded types, or `none`. Works like `schema`, which overrides it, but a version that is not " +
	"registered affects only events of its type. With either, a decision fails with `schema-violation` if the client would read one of " +
	"its events under another type name, unless its query lists that name."}

// readPins sets x.Schemas from the "schema" parameter, or else from the Cairn-Schemas header. It returns any error in p.
func readPins(x *request.Exchange, p *request.Params) (err error) {
	ctx := x.Request.Context()
	x.Schemas = p.Schemas()
	if p.Err != nil {
		return p.Err
	}
	header := x.Request.Header[paramPins.Name]
	x.PinsKnown = x.Schemas != nil || len(header) > 0
	if x.Schemas != nil {
		_, err = x.Node.SchemaReader(ctx, x.Schemas)
		return err
	}
	x.Schemas, err = x.HeaderPins()
	if err != nil {
		return err
	}
	for typ, number := range x.Schemas {
		if x.Node.Reads.Catalog().Types().Registration(typ, number) == nil {
			return x.Node.AwaitCurrent(ctx) // the version may be a rename that this node has not applied yet
		}
	}
	return nil
}
