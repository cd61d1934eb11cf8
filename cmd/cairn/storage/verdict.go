package storage

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/mod/sumdb/note"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/positions"
	"cairn/proof"
)

// verdict is the result of verifying a log. Its JSON form can be shared as evidence, because it includes the signed
// tree head.
type verdict struct {
	Log      string        `json:"log"`
	Size     uint64        `json:"size"` // number of events in the log
	Root     string        `json:"root"` // Merkle root hash over these events
	Sound    bool          `json:"sound"`
	Findings []string      `json:"findings"`           // evidence that the log was modified
	Unproved []string      `json:"unproved,omitempty"` // checks that could not be completed
	Notes    []string      `json:"notes,omitempty"`
	Nodes    []nodeVerdict `json:"nodes,omitempty"`
	Skipped  []string      `json:"skipped,omitempty"`   // members whose logs were not compared
	Since    []uint64      `json:"goes_on_from"`        // sizes of the earlier tree heads that the log provably extends
	Events   uint64        `json:"events"`              // number of events proved to be in the log as appended
	Headers  uint64        `json:"headers,omitzero"`    // number of event headers used to recompute the tree
	Changed  uint64        `json:"changed_at,omitzero"` // first position at which nodes differ
	Head     string        `json:"head,omitzero"`       // the signed tree head

	ancestors     []event.Ancestor // logs that this one was restored or recovered from, oldest first
	known         *knownLogs
	trusted       []client.NodeKey // keys from --keys, which replace the known ones
	heads         [][]byte         // additional earlier signed heads to compare with
	lostByRestore int              // number of findings that only report events omitted by a restore
}

type nodeVerdict struct {
	Node    string `json:"node"`
	Root    string `json:"root,omitzero"`
	NewKey  bool   `json:"new_key,omitzero"` // the node signs with a previously unknown key
	Problem string `json:"problem,omitzero"`
}

func (v *verdict) found(format string, args ...any) {
	v.Findings = append(v.Findings, fmt.Sprintf(format, args...))
}

func (v *verdict) unproved(format string, args ...any) {
	v.Unproved = append(v.Unproved, fmt.Sprintf(format, args...))
}

func (v *verdict) note(format string, args ...any) {
	v.Notes = append(v.Notes, fmt.Sprintf(format, args...))
}

// setAncestors records the logs from which this one was restored or recovered, oldest first.
func (v *verdict) setAncestors(ancestors []event.Ancestor) {
	v.ancestors = ancestors
	if n := len(ancestors); n > 0 {
		v.note("this log was restored or recovered from log %s and has its first %s", ancestors[n-1].Log, words.Counted(ancestors[n-1].Position, "event"))
	}
}

// addHead reads a signed head to compare the log with. The file has only that head, or the JSON of an earlier verdict.
func (v *verdict) addHead(fs vfs.FS, file string) error {
	f, err := fs.Open(file)
	if err != nil {
		return err
	}
	head, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	var saved verdict
	if json.Unmarshal(head, &saved) == nil && saved.Head != "" {
		head = []byte(saved.Head)
	}
	if _, err := proof.Unsigned(head); err != nil {
		return fmt.Errorf("%s is not a signed head: %w", file, err)
	}
	v.heads = append(v.heads, head)
	return nil
}

// setHead records the tree head that is being verified.
func (v *verdict) setHead(h proof.Head) {
	v.Log = h.Log
	v.Size = h.Size
	v.Root = base64.StdEncoding.EncodeToString(h.Root[:])
}

// keys returns the trusted keys of a log: those from --keys if set, otherwise those saved by earlier runs.
func (v *verdict) keys(log string) []client.NodeKey {
	if len(v.trusted) > 0 {
		return v.trusted
	}
	return v.known.keys(log)
}

// earlier is a previously signed tree head that the log must extend.
type earlier struct {
	proof.Head
	common uint64 // last position known to be shared by the head's log and the verified log
}

// earlier returns the heads to compare the log with: the given ones, and the newest known one of
// this log or else of the log it was restored from.
func (v *verdict) earlier() []earlier {
	var all []earlier
	add := func(signed []byte, keys []client.NodeKey) {
		h, err := openHead(signed, keys)
		if cli.Is[*note.InvalidSignatureError](err) {
			v.found("an earlier head has an invalid signature: %v", err)
			return
		}
		if err != nil {
			v.unproved("an earlier head can't be trusted: %v", err)
			return
		}
		e := earlier{h.Head, v.Size}
		if h.Log != v.Log {
			i := slices.IndexFunc(v.ancestors, func(a event.Ancestor) bool { return a.Log == h.Log })
			if i < 0 {
				v.found("the earlier head belongs to log %s, but this is log %s", h.Log, v.Log)
				return
			}
			e.common = v.ancestors[i].Position
		}
		if !slices.ContainsFunc(all, func(o earlier) bool { return o.Head == e.Head }) {
			all = append(all, e)
		}
	}
	for _, head := range v.heads {
		if h, err := proof.Unsigned(head); err == nil { // addHead has already validated the format
			add(head, v.keys(h.Log))
		}
	}
	logs := []string{v.Log}
	for _, a := range slices.Backward(v.ancestors) {
		logs = append(logs, a.Log)
	}
	for _, log := range logs {
		if head := v.known.Logs[log].Head; head != "" {
			add([]byte(head), v.known.keys(log)) // verify a saved head with the keys that were saved with it
			break
		}
	}
	return all
}

// sizes returns the sizes of all heads that earlier can return for any log.
func (v *verdict) sizes() (sizes []uint64) {
	heads := slices.Clone(v.heads)
	for _, l := range v.known.Logs {
		heads = append(heads, []byte(l.Head))
	}
	for _, head := range heads {
		if h, err := proof.Unsigned(head); err == nil {
			sizes = append(sizes, h.Size)
		}
	}
	return sizes
}

// openHead verifies and parses a signed tree head. If no known key has signed it, the error explains how to supply
// keys.
func openHead(signed []byte, keys []client.NodeKey) (proof.Opened, error) {
	h, err := proof.Open(signed, verifiers(keys))
	if cli.Is[*note.UnverifiedNoteError](err) {
		if h, err := proof.Unsigned(signed); err == nil && len(keys) == 0 {
			return proof.Opened{}, noKeys(h.Log)
		}
		return h, errors.New("no known key has signed it; give a file with keys to trust with --keys")
	}
	return h, err
}

func noKeys(log string) error {
	return fmt.Errorf("no key of log %s is known: 'cairn verify' gets them from the cluster, or give a file with --keys", log)
}

// addContinuation records whether the log extends an earlier tree head. A nil err means that consistency was proved.
func (v *verdict) addContinuation(from earlier, err error) {
	switch {
	case err == nil:
		v.Since = append(v.Since, from.Size)
	case from.Log != v.Log && from.Size > from.common:
		v.lostByRestore++
		v.found("the log was restored without some events: a signed head covered %s, and only the first %s are certainly here. To prove that those are unchanged, give a head that covers no more of them, such as tree-head in the backup, with --head",
			words.Counted(from.Size, "event"), words.Thousands(from.common))
	default:
		v.found("%v", err)
	}
}

// missingData holds the positions of events whose payload was removed by an erasure or deletion recorded in the log.
type missingData struct{ erased, deleted *positions.Set }

// add records the positions whose payloads e removes, if e is an erasure, extraction or deletion.
func (m *missingData) add(e *event.Event) error {
	switch {
	case event.IsErasure(e):
		body, err := event.DecodeErasure(e)
		if err != nil {
			return err
		}
		m.erased = m.erased.With(body.Positions)
	case event.IsExtraction(e): // an extraction's own payload is hidden before an erasure records it
		m.erased = m.erased.With([]uint64{e.Position})
	case event.IsDeletion(e):
		body, err := event.DecodeDeletion(e)
		if err != nil {
			return err
		}
		for i := range body.Streams {
			deleted, err := body.Streams[i].Events()
			if err != nil {
				return err
			}
			copies, err := body.Streams[i].Copies()
			if err != nil {
				return err
			}
			m.deleted = m.deleted.With(deleted).With(copies)
		}
		m.deleted = m.deleted.With(body.TimerPayloads())
	}
	return nil
}

// missing verifies that the log records an erasure or deletion for every event in gone, which have no payload. scope is
// a prefix for the notes that describes the sample, if not all events were checked.
func (v *verdict) missing(gone []uint64, recorded missingData, scope string) {
	slices.Sort(gone)
	erased, deleted := 0, 0
	var unknown []uint64
	for _, position := range gone {
		switch {
		case recorded.erased.Has(position):
			erased++
		case recorded.deleted.Has(position):
			deleted++
		default:
			unknown = append(unknown, position)
		}
	}
	if erased > 0 {
		v.note("%s%s erased, as recorded in the log; everything but their data is as appended", scope, words.Plural(erased, "event was", "events were"))
	}
	if deleted > 0 {
		v.note("%s%s deleted, as recorded in the log; everything but their data is as appended", scope, words.Plural(deleted, "event was", "events were"))
	}
	if len(unknown) > 0 {
		v.found("the data of %s are missing without an erasure in the log: the first is at position %s", words.Counted(len(unknown), "event"), words.Thousands(unknown[0]))
	}
}

// signers returns the nodes whose keys have signed.
func signers(keys []client.NodeKey, signed []string) (names []string) {
	for _, k := range keys {
		if slices.Contains(signed, k.Key) {
			names = append(names, k.Node)
		}
	}
	return names
}

func listed(names []string) string { return words.Printable(strings.Join(names, ", ")) }

// printVerdict prints the verdict. The returned error sets the exit code.
func printVerdict(a *cli.App, v *verdict) error {
	v.Sound = len(v.Findings)+len(v.Unproved) == 0
	switch err := a.Print(v, "%s", v.text()); {
	case err != nil:
		return err
	case len(v.Findings) > 0:
		return &cli.ReportedError{Err: errors.New("the log was changed")}
	case len(v.Unproved) > 0:
		return &cli.ReportedError{Err: &cli.NotCheckedError{Err: errors.New("not all is proved")}}
	}
	return nil
}

func (v *verdict) text() string {
	var b strings.Builder
	if v.Log != "" {
		fmt.Fprintf(&b, "log %s, %s, root %s\n", words.Printable(v.Log), words.Counted(v.Size, "event"), v.Root)
	}
	for _, n := range v.Nodes {
		what := "signed this root"
		if n.NewKey {
			what += ", with a new key"
		}
		fmt.Fprintf(&b, "  %s: %s\n", words.Printable(n.Node), words.Printable(cmp.Or(n.Problem, what)))
	}
	for _, size := range v.Since {
		fmt.Fprintf(&b, "it continues the signed head of %s\n", words.Counted(size, "event"))
	}
	if v.Headers > 0 {
		fmt.Fprintf(&b, "the tree was computed from all %s\n", words.Counted(v.Headers, "event"))
	}
	if v.Events > 0 {
		fmt.Fprintf(&b, "verified that the log contains %s unchanged\n", words.Counted(v.Events, "event"))
	}
	for _, n := range v.Notes {
		fmt.Fprintf(&b, "%s\n", words.Printable(n))
	}
	switch {
	case len(v.Findings) > 0:
		b.WriteString("verdict: CHANGED\n")
	case len(v.Unproved) > 0:
		b.WriteString("verdict: NOT PROVED\n")
	case len(v.Skipped) > 0:
		fmt.Fprintf(&b, "verdict: no change was found, but these nodes were NOT CHECKED: %s\n", listed(v.Skipped))
		b.WriteString("  they must be running; with --pin, give each node's direct address with --node\n")
	case len(v.Since) == 0:
		b.WriteString("verdict: all nodes have the same log; the next run will find changes\n")
	default:
		b.WriteString("verdict: nothing was changed\n")
	}
	for _, f := range slices.Concat(v.Findings, v.Unproved) {
		fmt.Fprintf(&b, "  %s\n", words.Printable(f))
	}
	return b.String()
}
