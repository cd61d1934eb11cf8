package proofs

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gorilla/mux"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/client/api"
	"cairn/fsm"
	"cairn/httpapi/request"
)

var (
	revalidate = []string{"no-cache"} // Cache-Control value that allows caching but requires revalidation
)

// treeRead parses the named position parameters of a Merkle tree request and waits until this node has applied them.
func (s *Service) treeRead(x *request.Exchange, names ...string) (map[string]uint64, error) {
	p := x.Params()
	q := p.ReadOptions()
	positions := map[string]uint64{}
	for _, name := range names {
		at := p.Position(name, 1)
		positions[name] = at.N
		if at.N > q.At.N {
			q.At = at
		}
	}
	at, err := x.AwaitOptions(p, q)
	if err != nil {
		return nil, err
	}
	x.SetPosition(at)
	return positions, nil
}

// readHead handles GET /v1/tree/head.
func (s *Service) readHead(x *request.Exchange) error {
	positions, err := s.treeRead(x, "size")
	if err != nil {
		return err
	}
	return s.sendHead(x, positions["size"])
}

// readCheckpoint handles GET /v1/tree/checkpoint, the path at which C2SP tlog-tiles expects the signed tree head.
func (s *Service) readCheckpoint(x *request.Exchange) error {
	if _, err := s.treeRead(x); err != nil {
		return err
	}
	return s.sendHead(x, 0)
}

func (s *Service) sendHead(x *request.Exchange, size uint64) error {
	ctx := x.Within(request.DefaultTimeout)
	head, err := s.signer.Head(ctx, size)
	if err != nil {
		return err
	}
	return x.AnswerAs(request.MediaNote, http.StatusOK, head)
}

// readKeys handles GET /v1/keys.
func (s *Service) readKeys(x *request.Exchange) error {
	ctx := x.Within(request.DefaultTimeout)
	keys, err := s.signer.Keys(ctx)
	return answerValue(x, keys, err)
}

// readInclusion handles GET /v1/tree/inclusion.
func (s *Service) readInclusion(x *request.Exchange) error {
	positions, err := s.treeRead(x, "position", "size")
	if err != nil {
		return err
	}
	position, size := positions["position"], positions["size"]
	if size == 0 {
		size = s.Applied()
		x.SetPosition(size)
	}
	if position == 0 || position > size {
		return request.Problemf(api.CodeInvalidRequest, "position: must be a position from 1 to size, which is %d", size)
	}
	proofs, err := s.inclusions(x.Request.Context(), position, position, size)
	if err != nil {
		return err
	}
	return answerValue(x, proofs[0], nil)
}

// readConsistency handles GET /v1/tree/consistency.
func (s *Service) readConsistency(x *request.Exchange) error {
	positions, err := s.treeRead(x, "from", "to")
	if err != nil {
		return err
	}
	from, to := positions["from"], positions["to"]
	if to == 0 {
		to = s.Applied()
		x.SetPosition(to)
	}
	if from == 0 || from > to {
		return request.Problemf(api.CodeInvalidRequest, "from: must be a position from 1 to that of to, which is %d", to)
	}
	v := s.Reads.View(0)
	defer v.Close()
	hashes, err := v.Consistency(from, to)
	return answerValue(x, api.Consistency{From: from, To: to, Hashes: hashes}, err)
}

// inclusions returns an inclusion proof in the tree of the given size for each position from first to last. Consecutive
// proofs cost little more than a single one.
func (s *Service) inclusions(ctx context.Context, first, last, size uint64) ([]api.Inclusion, error) {
	v := s.Reads.View(0)
	defer v.Close()
	all := make([]api.Inclusion, 0, last-first+1)
	for position := first; position <= last; position++ {
		leaf, hashes, err := v.Inclusion(position, size)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		all = append(all, api.Inclusion{Position: position, Size: size, LeafHash: leaf, Hashes: hashes})
	}
	return all, nil
}

// record returns an event as it is stored.
func (s *Service) record(position uint64) (api.Record, error) {
	v := s.Reads.View(0)
	defer v.Close()
	r, err := v.Record(position)
	// The payload of an erased event is "" in JSON, not null.
	return api.Record{Header: r.Header, Salt: r.Salt[:], Payload: append([]byte{}, r.Payload...)}, err
}

// readRecord handles GET /v1/events/{position}/record.
func (s *Service) readRecord(x *request.Exchange) error {
	position, err := s.AwaitEvent(x, x.Params(), (*fsm.View).Stored)
	if err != nil {
		return err
	}
	record, err := s.record(position)
	return answerValue(x, record, err)
}

// tileHeight is the number of tree levels that a tile spans, so a full tile has 1<<tileHeight hashes. In a tlog.Tile, L is
// the level (-1 for entries), N the index within the level, and W the number of hashes or entries.
const tileHeight = 8

// readTile handles GET /v1/tree/tile/{level}/{tile}, as specified by C2SP tlog-tiles. A tile contains 256 hashes of one
// tree level, or 256 entries, which are the event headers that the tree hashes.
func (s *Service) readTile(x *request.Exchange) error {
	tile, err := parseTile(mux.Vars(x.Request)["level"], mux.Vars(x.Request)["tile"])
	if err != nil {
		return err
	}
	// The client's tree head may come from a node that is ahead of this one.
	end := (uint64(tile.N)<<tileHeight + uint64(tile.W)) << (tileHeight * max(tile.L, 0))
	if end > s.Applied() {
		if _, err := s.AwaitRead(x.Request.Context(), request.ReadOptions{Timeout: request.DefaultTimeout}, nil); err != nil {
			return err
		}
	}
	body, err := s.tile(tile)
	if err != nil {
		return s.NotFound(err, "the log has no such tile yet")
	}
	// A tile is immutable within one log, but a restored log may have a different tile at the same URL. The ETag is
	// therefore the log ID.
	h := x.Header()
	tag := strconv.Quote(s.Reads.LogID())
	h["Etag"] = []string{tag}
	h["Cache-Control"] = revalidate
	if slices.Contains(x.Request.Header["If-None-Match"], tag) {
		x.WriteHeader(http.StatusNotModified)
		return nil
	}
	h["Content-Type"], h["Content-Length"] = request.MediaBytes, []string{strconv.Itoa(len(body))}
	return x.Send(body)
}

func (s *Service) tile(t tlog.Tile) (body []byte, err error) {
	if t.L < 0 {
		return s.entries(uint64(t.N)<<tileHeight, t.W)
	}
	v := s.Reads.View(0)
	defer v.Close()
	hashes, err := v.Subtrees(tileHeight*uint(t.L), uint64(t.N)<<tileHeight, t.W)
	for _, h := range hashes {
		body = append(body, h...)
	}
	return body, err
}

// parseTile parses a C2SP tile path. It translates it to the syntax of golang.org/x/mod, which includes the tile height
// and uses "data" instead of "entries".
func parseTile(level, rest string) (tlog.Tile, error) {
	if level == "entries" {
		level = "data"
	} else if level == "data" {
		level = ""
	}
	tile, err := tlog.ParseTilePath("tile/8/" + level + "/" + rest)
	if err != nil || tile.L >= 8 || tile.N >= 1<<48 {
		return tile, request.Problemf(api.CodeNotFound, "there is no tile %s", request.Clip(strings.Join([]string{level, rest}, "/")))
	}
	return tile, nil
}

// entries returns the length-prefixed headers of the n events after a position.
func (s *Service) entries(after uint64, n int) ([]byte, error) {
	var body []byte
	for i := range uint64(n) {
		record, err := s.record(after + i + 1)
		if err != nil {
			return nil, err
		}
		if len(record.Header) >= 1<<16 { // unreachable: append validation keeps headers smaller
			return nil, errors.New("a header is longer than an entry can be")
		}
		body = binary.BigEndian.AppendUint16(body, uint16(len(record.Header)))
		body = append(body, record.Header...)
	}
	return body, nil
}

// mayReadTile allows any caller to read hash tiles. Entry tiles require admin, because they contain stream names,
// including those of system streams.
func mayReadTile(x *request.Exchange) error {
	if level, err := x.PathText("level"); err != nil || level != "entries" {
		return err
	}
	return request.MayAdminister(x)
}

// answerValue returns err if it is not nil, and otherwise responds with v as JSON.
func answerValue(x *request.Exchange, v any, err error) error {
	if err != nil {
		return err
	}
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return x.Answer(http.StatusOK, body)
}
