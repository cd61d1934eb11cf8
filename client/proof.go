package client

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
)

// TreeHead returns the head of the Merkle tree over the first size events, as a signed C2SP checkpoint. A size of zero
// means all events. Verify the checkpoint with package golang.org/x/mod/sumdb/note and the keys from [Client.Keys].
func (c *Client) TreeHead(ctx context.Context, size uint64) ([]byte, error) {
	target := "/v1/tree/head"
	if size > 0 {
		target += "?size=" + strconv.FormatUint(size, 10)
	}
	return c.fetchBytes(ctx, target, size)
}

// Keys returns the public keys of the servers that sign tree heads.
func (c *Client) Keys(ctx context.Context) (Keys, error) {
	return fetch[Keys](ctx, c, &call{target: "/v1/keys"})
}

// Inclusion returns a Merkle proof that the event at position is in the tree over the first size events.
func (c *Client) Inclusion(ctx context.Context, position, size uint64) (Inclusion, error) {
	return fetch[Inclusion](ctx, c, &call{target: fmt.Sprintf("/v1/tree/inclusion?position=%d&size=%d", position, size), position: size})
}

// Consistency returns a Merkle proof that the log at size from is a prefix of the log at size to. Sizes are numbers of
// events, as in tree heads.
func (c *Client) Consistency(ctx context.Context, from, to uint64) (Consistency, error) {
	return fetch[Consistency](ctx, c, &call{target: fmt.Sprintf("/v1/tree/consistency?from=%d&to=%d", from, to), position: to})
}

// Record returns the event at position in its stored encoding, which is what Merkle proofs cover.
func (c *Client) Record(ctx context.Context, position uint64) (Record, error) {
	return fetch[Record](ctx, c, &call{target: fmt.Sprintf("/v1/events/%d/record", position), position: position})
}

// Receipt returns a self-contained proof of the event at position, in the C2SP tlog-proof format. It can be verified
// offline.
func (c *Client) Receipt(ctx context.Context, position uint64) ([]byte, error) {
	return c.fetchBytes(ctx, "/v1/receipts/"+strconv.FormatUint(position, 10), position)
}

func (c *Client) fetchBytes(ctx context.Context, target string, position uint64) ([]byte, error) {
	a, err := c.do(ctx, &call{target: target, position: position})
	if err != nil {
		return nil, err
	}
	return a.body, nil
}

// Entries returns the stored headers of n events, at most 256, starting at position 256*bundle+1.
func (c *Client) Entries(ctx context.Context, bundle uint64, n int) ([][]byte, error) {
	const (
		bundleSize = 256 // headers in a full bundle
		lengthSize = 2   // each header follows its big-endian length
	)

	// The path has groups of three digits: the first 5 headers of bundle 1234067 are at x001/x234/067.p/5.
	path := fmt.Sprintf("%03d", bundle%1000)
	for rest := bundle / 1000; rest > 0; rest /= 1000 {
		path = fmt.Sprintf("x%03d/%s", rest%1000, path)
	}
	if n < bundleSize {
		path += fmt.Sprintf(".p/%d", n)
	}
	b, err := c.fetchBytes(ctx, "/v1/tree/tile/entries/"+path, bundleSize*bundle+uint64(n))
	if err != nil {
		return nil, err
	}

	var headers [][]byte
	for len(b) > 0 {
		if len(b) < lengthSize || len(b)-lengthSize < int(binary.BigEndian.Uint16(b)) {
			return nil, fmt.Errorf("bundle %d of entries is cut short", bundle)
		}
		end := lengthSize + int(binary.BigEndian.Uint16(b))
		headers = append(headers, b[lengthSize:end])
		b = b[end:]
	}
	if len(headers) != n {
		return nil, fmt.Errorf("bundle %d of entries has %d, not %d", bundle, len(headers), n)
	}
	return headers, nil
}
