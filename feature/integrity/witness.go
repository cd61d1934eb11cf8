package integrity

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/transparency-dev/formats/witness"
	"golang.org/x/mod/sumdb/note"

	"cairn/fsm"
)

// witnesses is a client for third-party servers that cosign the newest tree heads (C2SP tlog-witness). A witness signs
// only a head that is consistent with the last one it signed, so even an attacker who controls all nodes cannot present
// different logs to different clients.
type witnesses struct {
	machine *fsm.Machine
	all     map[string]note.Verifier // each witness's key, by the URL of its add-checkpoint endpoint
	http    *http.Client

	mu     sync.Mutex
	signed map[string]uint64 // last known tree size that each witness has signed; guarded by mu
}

// newWitnesses reads a C2SP witness policy; "" = no witnesses.
func newWitnesses(machine *fsm.Machine, policy string) (*witnesses, error) {
	w := &witnesses{machine: machine, http: &http.Client{Timeout: headTime}, signed: map[string]uint64{}}
	if policy == "" {
		return w, nil
	}
	if _, err := witness.ParsePolicy([]byte(policy)); err != nil {
		return nil, fmt.Errorf("witnesses: %w", err)
	}
	// Ask every witness, not just the policy's quorum, because readers may use another policy. To obtain a witness's endpoint, parse the
	// policy with an extra quorum line that names only that witness; the last such line takes effect.
	w.all = map[string]note.Verifier{}
	for line := range strings.Lines(policy) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "witness" {
			one, err := witness.ParsePolicy([]byte(policy + "\nquorum " + fields[1]))
			if err != nil {
				return nil, fmt.Errorf("witnesses: %w", err)
			}
			maps.Copy(w.all, one.Endpoints())
		}
	}
	return w, nil
}

// laterError means that a witness has already signed a larger tree head, sent by another node.
type laterError struct{ size uint64 }

func (e *laterError) Error() string { return fmt.Sprintf("it has signed %d events already", e.size) }

// sign returns the signature lines of the witnesses that sign a tree head in time. later is the size
// of the largest head that one of them has signed already, or 0. The head must have the signatures
// of several nodes, because a witness may know only some of their keys.
func (w *witnesses) sign(ctx context.Context, head *signed, failed func(url string, err error)) (lines [][]byte, later uint64) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for url, key := range w.all {
		asking.Go(func() {
			line, err := w.ask(ctx, url, key, head)
			mu.Lock()
			defer mu.Unlock()
			if e, ok := errors.AsType[*laterError](err); ok {
				later = max(later, e.size)
			} else if err != nil {
				failed(url, err)
			} else {
				lines = append(lines, line)
			}
		})
	}
	asking.Wait()
	return lines, later
}

// witnessTries is the maximum number of attempts when a witness keeps signing other nodes' heads concurrently.
const witnessTries = 8

// ask requests a witness's signature on a tree head. If the cached size of the witness's last head is stale, the
// witness responds with 409 and the correct size, and ask retries.
func (w *witnesses) ask(ctx context.Context, url string, key note.Verifier, head *signed) ([]byte, error) {
	for range witnessTries {
		w.mu.Lock()
		from := w.signed[url]
		w.mu.Unlock()
		if from > head.Size {
			return nil, &laterError{from}
		}
		status, answer, err := w.send(ctx, url, from, head)
		if err != nil {
			return nil, err
		}
		switch status {
		case http.StatusOK:
			opened, err := note.Open(append([]byte(head.Text()+"\n"), answer...), note.VerifierList(key))
			if err != nil {
				return nil, err
			}
			w.note(url, head.Size)
			s := opened.Sigs[0]
			return []byte("— " + s.Name + " " + s.Base64 + "\n"), nil
		case http.StatusConflict:
			size, err := strconv.ParseUint(strings.TrimSuffix(string(answer), "\n"), 10, 64)
			if err != nil || size == from {
				return nil, fmt.Errorf("it has signed another head of %d events", from)
			}
			w.note(url, size)
		default:
			return nil, fmt.Errorf("status %d: %.200s", status, answer)
		}
	}
	return nil, errors.New("it kept signing other nodes' heads between attempts")
}

func (w *witnesses) note(url string, size uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.signed[url] = size
}

// send posts a tree head with a consistency proof from tree size from.
func (w *witnesses) send(ctx context.Context, url string, from uint64, head *signed) (status int, answer []byte, err error) {
	v := w.machine.View(0)
	hashes, err := v.Consistency(from, head.Size)
	v.Close()
	if err != nil {
		return 0, nil, err
	}

	body := fmt.Appendf(nil, "old %d\n", from)
	for _, h := range hashes {
		body = append(body, base64.StdEncoding.EncodeToString(h)+"\n"...)
	}
	body = append(append(body, '\n'), head.note...)

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	resp, err := w.http.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	const maxResponseBytes = 64 << 10
	answer, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, answer, err
}
