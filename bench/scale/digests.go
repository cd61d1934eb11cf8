package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"cairn/bench/local"
)

// provedEvents is the number of events, spread over the log, whose proofs are compared.
const provedEvents = 100

// digests are hashes of what a node serves up to a position: all events, all rows, and some proofs.
type digests struct {
	Position, RowCount   int
	Events, Rows, Proofs string
}

func digestsOf(ctx context.Context, n *local.Node, position int) (d digests, err error) {
	d.Position = position
	events := sha256.New()
	rows := sha256.New()
	proofs := sha256.New()
	if err := download(ctx, n, fmt.Sprintf("/v1/events?accept=application/x-ndjson&limit=%d", position), events); err != nil {
		return d, err
	}
	for after := ""; ; {
		var page struct{ Rows []json.RawMessage }
		if err := getJSON(ctx, n, restoredProjection+"/rows?limit=1000"+after, &page); err != nil {
			return d, err
		}
		if len(page.Rows) == 0 {
			break
		}
		for _, row := range page.Rows {
			rows.Write(row)
		}
		var last struct{ Key string }
		if err := json.Unmarshal(page.Rows[len(page.Rows)-1], &last); err != nil {
			return d, err
		}
		after = "&after=" + url.QueryEscape(last.Key)
		d.RowCount += len(page.Rows)
	}
	for i := 1; i <= provedEvents; i++ {
		var proof struct{ Hashes []string }
		if err := getJSON(ctx, n, fmt.Sprintf("/v1/tree/inclusion?position=%d&size=%d", i*position/provedEvents, position), &proof); err != nil {
			return d, err
		}
		if len(proof.Hashes) == 0 {
			return d, errors.New("a proof has no hashes")
		}
		fmt.Fprintln(proofs, proof.Hashes)
	}
	d.Events = fmt.Sprintf("%x", events.Sum(nil))
	d.Rows = fmt.Sprintf("%x", rows.Sum(nil))
	d.Proofs = fmt.Sprintf("%x", proofs.Sum(nil))
	return d, nil
}

// download writes a response that may be too large for memory.
func download(ctx context.Context, n *local.Node, path string, to io.Writer) error {
	r, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.Client+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the response to %s: status %d", path, resp.StatusCode)
	}
	_, err = io.Copy(to, resp.Body)
	return err
}
