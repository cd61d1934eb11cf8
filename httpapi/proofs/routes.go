package proofs

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/events/{position}/record", Handle: s.readRecord, Authorize: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readRecord", Summary: "Get the stored bytes of an event",
			Description: "The event's leaf in the log's Merkle tree is the SHA-256 hash of a zero byte followed by the header. The header contains the " +
				"SHA-256 hash of the salt and payload.",
			Params:    request.Reads(),
			Responses: []request.Response{{Status: 200, Form: "Record", Text: "The record."}},
		},
		{
			Method: "GET", Path: "/v1/tree/head", Handle: s.readHead, Traits: request.TakesParams,
			ID: "treeHead", Summary: "Get the signed head of the log's Merkle tree",
			Description: "Returns a C2SP checkpoint. The tree covers every event from position 1, so its size is the position of its last event. A " +
				"given size always has the same root on every node.",
			Params:    request.Reads(request.Param{Name: "size", Form: "Place", Text: "The tree size in events. Defaults to all committed events."}),
			Responses: []request.Response{{Status: 200, Form: "text/plain=string", Text: "The signed head."}},
		},
		{
			Method: "GET", Path: "/v1/tree/inclusion", Handle: s.readInclusion, Traits: request.TakesParams,
			ID: "treeInclusion", Summary: "Prove that an event is in the log",
			Description: "Returns an inclusion proof (RFC 6962, section 2.1.1). The event at position p is leaf p-1.",
			Params: request.Reads(
				request.Param{Name: "position", Form: "Place required", Text: "Position of the event."},
				request.Param{Name: "size", Form: "Place", Text: "The tree size in events. Defaults to all committed events."},
			),
			Responses: []request.Response{{Status: 200, Form: "InclusionProof", Text: "The proof."}},
		},
		{
			Method: "GET", Path: "/v1/tree/consistency", Handle: s.readConsistency, Traits: request.TakesParams,
			ID: "treeConsistency", Summary: "Prove that one tree head extends another",
			Description: "Returns a consistency proof (RFC 6962, section 2.1.2).",
			Params: request.Reads(
				request.Param{Name: "from", Form: "Place required", Text: "Size of the older head."},
				request.Param{Name: "to", Form: "Place", Text: "Size of the newer head. Defaults to all committed events."},
			),
			Responses: []request.Response{{Status: 200, Form: "ConsistencyProof", Text: "The proof."}},
		},
		{
			Method: "GET", Path: "/v1/tree/checkpoint", Handle: s.readCheckpoint, Traits: request.TakesParams,
			ID: "treeCheckpoint", Summary: "Get the latest signed tree head (C2SP tlog-tiles)",
			Description: "Transparency log monitors can use `/v1/tree` directly as the URL prefix of a tiled log.",
			Params:      request.Reads(),
			Responses:   []request.Response{{Status: 200, Form: "text/plain=string", Text: "The signed head."}},
		},
		{
			Method: "GET", Path: "/v1/tree/tile/{level}/{tile}", Handle: s.readTile, Authorize: mayReadTile,
			ID: "treeTile", Summary: "Get a Merkle tree tile (C2SP tlog-tiles)",
			Description: "A tile contains 256 hashes or 256 length-prefixed event headers. It is immutable within one log, so its `ETag` is the log ID.",
			Responses: []request.Response{
				{Status: 200, Form: "application/octet-stream=string,format=binary", Text: "The tile.", Headers: "- Cairn-Node"},
				{Status: 304, Text: "`If-None-Match` matches the tile's `ETag`.", Headers: "-"},
			},
		},
		{
			Method: "GET", Path: "/v1/receipts/{position}", Handle: s.readReceipt, Authorize: request.MayReadSomething, Traits: request.TakesParams,
			ID: "readReceipt", Summary: "Get a receipt that proves an event offline",
			Description: "Returns a C2SP tlog-proof. Its extra data is the event's record, as returned by `/v1/events/{position}/record`.",
			Params:      request.Reads(),
			Responses:   []request.Response{{Status: 200, Form: "text/plain=string", Text: "The receipt."}},
		},
		{
			Method: "GET", Path: "/v1/keys", Handle: s.readKeys,
			ID: "readKeys", Summary: "List the public keys that verify tree heads",
			Description: "The list includes the keys of removed servers and of earlier logs that this log continues, so old tree heads and receipts " +
				"remain verifiable.",
			Responses: []request.Response{{Status: 200, Form: "Keys", Text: "The keys.", Headers: "- Cairn-Node"}},
		},
	}
}
