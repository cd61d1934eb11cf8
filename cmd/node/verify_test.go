package main

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/mod/sumdb/note"

	"cairn/client"
	"cairn/event"
	"cairn/feature/offline"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
)

// auditor runs CLI commands with its own file of verified tree heads.
type auditor struct {
	t     *testing.T
	known string
}

// cairn runs a command line, and returns what it wrote and its exit code.
func (a *auditor) cairn(args ...string) (string, int) {
	a.t.Helper()
	binary, err := commandBinary()
	must(a.t, err)
	if args[0] == "verify" {
		args = append([]string{"verify", "--known", a.known}, args[1:]...)
	}
	cmd := exec.CommandContext(a.t.Context(), binary, args...)
	cmd.Env = plainEnvironment()
	out, _ := cmd.CombinedOutput()
	return patient.ReplaceAllString(string(out), ""), cmd.ProcessState.ExitCode()
}

// wants runs a command that must exit with code and print text.
func (a *auditor) wants(code int, text string, args ...string) string {
	a.t.Helper()
	out, got := a.cairn(args...)
	if got != code || !strings.Contains(out, text) {
		a.t.Fatalf("cairn %s: exit code %d, want %d and %q:\n%s", strings.Join(args, " "), got, code, text, out)
	}
	return out
}

// forge modifies an event in the log of a stopped node, and recomputes all checksums.
func forge(t *testing.T, data string, position uint64, change func(*event.Event)) {
	t.Helper()
	stopped, err := offline.OpenLog(vfs.Default, data)
	must(t, err)
	files, err := stopped.Log(t.Context())
	must(t, errors.Join(err, stopped.Close()))
	dirs, err := filepath.Glob(filepath.Join(data, "logs", "main", "gen-*", "log"))
	must(t, err)
	dir := dirs[len(dirs)-1]
	source, err := eventlog.Open(eventlog.Options{FS: vfs.Default, Dir: dir, Through: files.Position})
	must(t, err)
	id, size, _ := source.Identity()
	forged, err := eventlog.Open(eventlog.Options{FS: vfs.Default, Dir: dir + ".forged"})
	must(t, err)
	must(t, forged.Cut())
	must(t, forged.Create(id, size))
	scan := source.ScanFrames(1)
	var b eventlog.FrameBuilder
	for scan.Next() {
		e, frame := *scan.Event(), scan.Frame()
		if e.Position == frame.First {
			b.Reset(frame.Index, frame.Term, frame.First, frame.Time)
		}
		record, err := source.ReadRecord(e.Position)
		must(t, err)
		if e.Position == position {
			change(&e)
		}
		b.Add(&e, record.Salt)
		if e.Position == frame.Last {
			must(t, forged.Append(&b))
		}
	}
	must(t, scan.Err())
	scan.Close()
	must(t, forged.Sync(files.Position))
	must(t, errors.Join(forged.Close(), source.Close()))
	must(t, os.RemoveAll(dir))
	must(t, os.Rename(dir+".forged", dir))
}

// 'cairn verify' accepts a running cluster before and after more appends, and verifies receipts and backups offline. It detects a
// modified event even if all checksums are valid.
func TestVerify(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	archive := t.TempDir()
	c := newCluster(t, 3, append(slices.Clone(small), "-archive", archive)...)
	c.up()
	for i := range 40 {
		appendUntil(t, c.nodes, "account-1", event.NewID()+string(rune('a'+i%26)))
	}
	node, dir := "--node="+c.nodes[1].http, t.TempDir()
	a := &auditor{t, filepath.Join(dir, "known.json")}
	a.wants(0, `"sound":true`, "verify", node)
	appendUntil(t, c.nodes, "account-1", "later")
	var v struct {
		Size  uint64
		Since []uint64 `json:"goes_on_from"`
		Nodes []struct{ Root string }
		Head  string
	}
	must(t, json.Unmarshal([]byte(a.wants(0, `"sound":true`, "verify", node, "--full")), &v))
	if len(v.Since) != 1 || len(v.Nodes) != 3 || v.Nodes[0].Root != v.Nodes[2].Root {
		t.Errorf("the verdict is %+v", v)
	}
	var keys client.Keys
	must(t, json.Unmarshal([]byte(c.nodes[0].mustGet("/v1/keys").body), &keys))
	var verifiers []note.Verifier
	for _, k := range keys.Keys {
		verifier, err := note.NewVerifier(k.Key)
		must(t, err)
		verifiers = append(verifiers, verifier)
	}
	if signed, err := note.Open([]byte(v.Head), note.VerifierList(verifiers...)); err != nil || len(signed.Sigs) < 2 {
		t.Errorf("the head has not the signatures of a majority: %v\n%s", err, v.Head)
	}

	receipt := filepath.Join(dir, "5.tlog-proof")
	must(t, os.WriteFile(receipt, []byte(a.wants(0, "tlog-proof", "receipt", "5", node)), 0o600))
	a.wants(0, `"type":"Tick"`, "verify", "--receipt", receipt)
	text, err := os.ReadFile(receipt)
	must(t, err)
	must(t, os.WriteFile(receipt, []byte(strings.Replace(string(text), "index 4\n", "index 5\n", 1)), 0o600))
	a.wants(1, "the receipt is invalid", "verify", "--receipt", receipt)
	a.wants(2, "no key", "verify", "--receipt", receipt, "--known", filepath.Join(dir, "none"))

	backup := filepath.Join(dir, "backup")
	a.wants(0, "position", "backup", backup, node)
	a.wants(0, `"sound":true`, "verify", backup)
	trusted := writeFile(t, string(c.nodes[0].mustGet("/v1/keys").body)) // trusted keys, but no previously verified head
	said := ""
	eventually.TrueOr(t, func() (proved bool) {
		said, _ = a.cairn("verify", archive, "--known", filepath.Join(dir, "nothing.json"), "--keys", trusted)
		return strings.Contains(said, `"sound":true`) && !strings.Contains(said, `"goes_on_from":[]`)
	}, func() string { return "the archive to have a signed head: " + said })

	a.wants(0, `"events":1`, "erase", "6", "--reason", "a test", "--yes", node)
	a.wants(0, " events, 1 event was erased, as recorded in the log", "verify", node)
	erased := filepath.Join(dir, "6.tlog-proof")
	must(t, os.WriteFile(erased, []byte(a.wants(0, "tlog-proof", "receipt", "6", node)), 0o600))
	a.wants(0, `"erased":true`, "verify", "--receipt", erased)
	a.wants(0, "position", "append", "gone-1", "--type", "Gone", "--data", `{"n":1}`, node)
	a.wants(0, `"events":1`, "delete", "gone-1", "--yes", node)
	a.wants(0, "1 event was deleted, as recorded in the log", "verify", node)

	for _, p := range c.nodes {
		p.stop()
	}
	a.wants(0, `"sound":true`, "verify", "--data", c.nodes[0].dir)
	forge(t, c.nodes[0].dir, 7, func(e *event.Event) { e.Data = []byte(`{"amount":1000000}`) })
	a.wants(1, "don't match the signed head", "verify", "--data", c.nodes[0].dir)
}

// For a backup or data directory, 'cairn verify' reports how many events a signed head covers, or that a head or trusted key is
// missing.
func TestVerify_Dirs(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, small...)
	c.up()
	dir, node := t.TempDir(), "--node="+c.nodes[1].http
	a := &auditor{t, filepath.Join(dir, "known.json")}
	backup, restored := filepath.Join(dir, "backup"), filepath.Join(dir, "restored")
	for range 20 {
		appendUntil(t, c.nodes, "account-1", event.NewID())
	}
	a.wants(0, "position", "backup", backup, node)
	a.wants(2, "no key of log", "verify", backup)
	receipt := filepath.Join(dir, "5.tlog-proof")
	must(t, os.WriteFile(receipt, []byte(a.wants(0, "tlog-proof", "receipt", "5", node)), 0o600))
	for range 5 {
		appendUntil(t, c.nodes, "account-1", event.NewID())
	}
	a.wants(0, `"sound":true`, "verify", node)
	a.wants(0, "a later head covers", "verify", backup)
	for range 5 {
		appendUntil(t, c.nodes, "account-1", event.NewID())
	}
	c.nodes[0].mustGet("/v1/tree/head") // waits until this node has all events
	for _, p := range c.nodes {
		p.stop()
	}
	data := c.nodes[0].dir
	a.wants(0, "the last 5 events are newer than the newest signed head", "verify", "--data", data)

	// A recovered log is verified against the signed tree heads of the log from before the recovery.
	a.wants(0, `"common_position"`, "recover", "--data", data, "--yes")
	a.wants(0, `"goes_on_from":[27]`, "verify", "--data", data)
	c.nodes[0].start("-expect", "1", "-join", "")
	c.nodes[0].waitReady()
	node = "--node=" + c.nodes[0].http
	a.wants(0, `"goes_on_from":[27]`, "verify", node)
	other := &auditor{t, filepath.Join(dir, "other.json")} // has never verified the old log
	other.wants(0, `"goes_on_from":[]`, "verify", node)
	other.wants(0, `"type":"Tick"`, "verify", "--receipt", receipt)
	c.nodes[0].stop()
	a.wants(0, `"log"`, "restore", backup, "--data", restored, "--at-position", "10")
	a.wants(1, "restored without some events", "verify", "--data", restored)

	// A zeroed payload fails verification unless the log records its erasure.
	dirs, err := filepath.Glob(filepath.Join(data, "logs", "main", "gen-*", "log"))
	must(t, err)
	log, err := eventlog.Open(eventlog.Options{FS: vfs.Default, Dir: dirs[len(dirs)-1], Through: 33})
	must(t, err)
	must(t, errors.Join(log.Cut(), log.Wipe([]uint64{7}), log.Close()))
	a.wants(1, "are missing without an erasure in the log: the first is at position 7", "verify", "--data", data)
	segments, err := filepath.Glob(filepath.Join(backup, "log", "*.seg"))
	must(t, err)
	b, err := os.ReadFile(segments[0])
	must(t, err)
	b[len(b)/2] ^= 1
	must(t, os.WriteFile(segments[0], b, 0o600))
	a.wants(1, "are not what was appended", "verify", backup)
}
