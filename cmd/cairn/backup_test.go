package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/client"
	"cairn/cmd/cairn/storage"
	"cairn/event"
	"cairn/feature/backup"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

// endPosition is the last position of the log that nodeData creates.
const endPosition = 31

// logFiles serves the segments of nodeData as if they were the node's own.
type logFiles struct {
	*testNode
	dir     string
	backups int  // number of backups reported to the node
	lacking bool // imitate an older node without the backup route
}

func serveFiles(t *testing.T, dir string) *logFiles {
	t.Helper()
	f := &logFiles{testNode: newTestNode(t), dir: dir}
	f.Replace("GET /v1/segments", f.segments)
	f.Replace("GET /v1/segments/{name}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(f.dir, r.PathValue("name")))
	})
	f.Replace("GET /v1/tree/head", func(w http.ResponseWriter, r *http.Request) {
		fail(w, 404, "not-found", "there is no route "+r.URL.Path, "")
	})
	f.Replace("POST /v1/backups", func(w http.ResponseWriter, r *http.Request) {
		if f.lacking {
			fail(w, 404, "not-found", "there is no route "+r.URL.Path, "")
			return
		}
		response := httptest.NewRecorder()
		f.API.ServeHTTP(response, r)
		if response.Code < 300 {
			f.backups++
		}
		w.WriteHeader(response.Code)
	})
	return f
}

// segments lists the files of the log of nodeData.
func (f *logFiles) segments(w http.ResponseWriter, r *http.Request) {
	if f.cluster.leaderless.Load() && r.FormValue("consistency") != "local" {
		fail(w, 503, "no-leader", "the cluster has no leader", "")
		return
	}
	log, err := eventlog.Open(eventlog.Options{FS: vfs.Default, Dir: f.dir, Through: endPosition})
	if err != nil {
		panic(err)
	}
	defer log.Close()
	id, _, _ := log.Identity()
	files := client.LogFiles{Log: uuid.UUID(id).String(), Position: endPosition}
	base := uint64(1)
	for _, s := range log.Sealed(endPosition) {
		files.Segments = append(files.Segments, client.SegmentFile{Name: s.Name, Base: s.Base, Last: s.Last, Size: s.Size, Hash: fmt.Sprintf("%x", s.Hash)})
		base = s.Last + 1
	}
	name, size, err := log.ActiveAt(endPosition)
	if err != nil {
		panic(err)
	}
	hash, err := log.HashTo(endPosition)
	if err != nil {
		panic(err)
	}
	files.Segments = append(files.Segments, client.SegmentFile{Name: name, Base: base, Last: endPosition, Size: size})
	files.EndHash = fmt.Sprintf("%x", hash)
	_ = json.NewEncoder(w).Encode(files)
}

// Takes a backup twice, restores it fully and partially, and checks the restored data.
func TestBackup_AndRestore(t *testing.T) {
	t.Parallel()
	data, segment := nodeData(t)
	f := serveFiles(t, filepath.Dir(segment))
	dir := t.TempDir()
	saved := filepath.Join(dir, "backup")
	out := f.ok(t, "", "backup", saved, "-o", "text")
	if !regexp.MustCompile(`^` + regexp.QuoteMeta(saved) + ` holds log [0-9a-f-]{36} up to position 31: 31 events new, [0-9.]+ KiB copied in [0-9.]+ s\nrestore it with 'cairn restore ` +
		regexp.QuoteMeta(saved) + ` --data DIRECTORY'\n$`).MatchString(out) {
		t.Errorf("got %s", out)
	}
	var again storage.BackupResult
	if err := json.Unmarshal([]byte(f.ok(t, "", "backup", saved, "--pin")), &again); err != nil || again.New != 0 || again.CopiedBytes != 0 || again.Copied != 0 || again.Segments < 2 || again.Position != endPosition {
		t.Errorf("again: %+v, %v", again, err)
	}
	f.lacking = true // the backup succeeds without reporting to the node
	f.ok(t, "", "backup", saved)
	f.lacking = false
	if f.backups != 2 {
		t.Errorf("the node was told of %d backups, want 2", f.backups)
	}

	code, out, errs := offlineRun(t.Context(), "check", saved, "-o", "text")
	if code != 0 || !strings.HasPrefix(out, saved+" is intact: log "+again.Log+" up to position 31, taken ") || errs != "" {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}

	restored := filepath.Join(dir, "whole")
	code, out, errs = offlineRun(t.Context(), "restore", saved, "--data", restored, "--id", "phoenix", "-o", "text")
	if code != 0 || !strings.HasPrefix(out, restored+" is node phoenix of the new log ") || !strings.Contains(out, ", with all events up to position 31 (") ||
		!strings.HasSuffix(out, "start it with 'cairn-node -data "+restored+"', then others, with empty directories, with -join\nconsumer groups and timers are paused until 'cairn resume'\n") || strings.Contains(out, "left out") || errs != "" {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if code, out, errs = offlineRun(t.Context(), "check", "--data", restored, "-o", "text"); code != 0 || !strings.HasPrefix(out, "node phoenix is intact: ") || !strings.Contains(out, "up to position 32") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	part := filepath.Join(dir, "part")
	if code, _, errs = offlineRun(t.Context(), "restore", saved, "--data", part, "--at-position", "21@other"); code != 1 || errs != "cairn: position 21 is of log other, but this is a backup of log "+again.Log+"\n" {
		t.Errorf("exit %d\n%s", code, errs)
	}
	if code, out, errs = offlineRun(t.Context(), "restore", saved, "--data", part, "--at-position", "21@"+again.Log, "-o", "text"); code != 0 || !strings.Contains(out, "\n10 events of the backup are later and were left out\n") ||
		strings.Contains(out, "missing") || errs != "" {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	var r backup.Restored
	code, out, errs = offlineRun(t.Context(), "restore", saved, "--data", filepath.Join(dir, "all"), "--at", "2260-01-01T00:00:00Z")
	if err := json.Unmarshal([]byte(out), &r); code != 0 || err != nil || r.Position != endPosition || r.Left != 0 || r.From != again.Log || r.Log == r.From ||
		!r.EndsEarly || r.CompleteUntil != r.LastTime || !strings.HasPrefix(errs, "cairn: warning: the backup is not known to reach what you asked for") {
		t.Errorf("exit %d: %+v, %v %s", code, r, err, errs)
	}
	for _, target := range []struct {
		flag, value string
		code        int
	}{
		{"--at", r.LastTime, 0},
		{"--at", time.Now().Format(time.RFC3339Nano), 4},
		{"--at-position", fmt.Sprint(endPosition), 0},
		{"--at-position", fmt.Sprint(endPosition + 1), 4},
	} {
		var got backup.Restored
		code, out, errs := offlineRun(t.Context(), "restore", saved, "--data", t.TempDir(), target.flag, target.value)
		if err := json.Unmarshal([]byte(out), &got); err != nil || code != target.code || got.Position != endPosition || got.EndsEarly != (code != 0) {
			t.Errorf("%s %s: got exit code %d, want %d\n%s%s", target.flag, target.value, code, target.code, out, errs)
		}
	}
	for _, flags := range [][]string{nil, {"--keep-tokens"}} {
		to := filepath.Join(dir, fmt.Sprint("tokens", len(flags)))
		offlineRun(t.Context(), append([]string{"restore", saved, "--data", to}, flags...)...)
		segments, err := filepath.Glob(filepath.Join(to, "logs/main/gen-*/log/*.seg"))
		if err != nil || len(segments) == 0 {
			t.Fatal(segments, err)
		}
		if _, out, errs := offlineRun(t.Context(), "dump", slices.Max(segments)); strings.Contains(out, `"keeps_tokens":true`) != (flags != nil) || !strings.Contains(out, event.TypeLogRestored) {
			t.Errorf("restored with %q:\n%s%s", flags, out, errs)
		}
	}

	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"restore", saved, "--data", restored}, restored + " is not empty: a restore creates a new node, which needs an empty directory"},
		{[]string{"restore", dir, "--data", filepath.Join(dir, "x")}, dir + ": there is no complete backup"},
		{[]string{"restore", saved, "--data", filepath.Join(dir, "x"), "--at", "2000-01-01T00:00:00Z"}, "restore " + saved + ": all events of the backup are newer: nothing would be restored"},
		{[]string{"backup", saved, "--node", "127.0.0.1:1"}, "no node responds at 127.0.0.1:1"},
	} {
		if code, out, errs := offlineRun(t.Context(), tt.args...); code == 0 || out != "" || !strings.HasPrefix(errs, "cairn: "+tt.want) || strings.Count(errs, "\n") != 1 {
			t.Errorf("%q: exit %d\n%s%s", tt.args, code, out, errs)
		}
	}
	// Corruption after the requested position is reported, and the next backup repairs it.
	files, err := filepath.Glob(filepath.Join(saved, "log", "*.seg"))
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	last := files[len(files)-1]
	b := head(t, last)
	b[900] ^= 1
	setHead(t, last, b)
	code, out, errs = offlineRun(t.Context(), "restore", saved, "--data", filepath.Join(dir, "before"), "--at-position", "5", "-o", "text")
	if code != 0 || !strings.Contains(out, "\ncorrupt, but not needed for this restore: "+last+" at offset ") || errs != "" {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if err := json.Unmarshal([]byte(f.ok(t, "", "backup", saved)), &again); err != nil || again.New != 0 || again.Copied != 1 {
		t.Errorf("after damage: %+v, %v", again, err)
	}
	if code, _, errs := offlineRun(t.Context(), "check", saved); code != 0 {
		t.Errorf("exit %d, %s", code, errs)
	}
	if err := os.WriteFile(filepath.Join(saved, "log", filepath.Base(segment)), []byte("nothing"), 0o644); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := offlineRun(t.Context(), "restore", saved, "--data", filepath.Join(dir, "x")); code != 1 || !strings.HasPrefix(errs, "cairn: the backup is damaged: ") {
		t.Errorf("exit %d, %s", code, errs)
	}

	var checked backup.Checked
	code, out, errs = offlineRun(t.Context(), "check", saved)
	if err := json.Unmarshal([]byte(out), &checked); code != 1 || err != nil || len(checked.Findings) != 1 || filepath.Base(checked.Findings[0].File) != filepath.Base(segment) || errs != "" {
		t.Errorf("exit %d, %v\n%s%s", code, err, out, errs)
	}
	if code, out, _ = offlineRun(t.Context(), "check", saved, "-o", "text"); code != 1 || !strings.Contains(out, "\n1 finding. If the cluster still has this log, ") {
		t.Errorf("exit %d\n%s", code, out)
	}
	for _, args := range [][]string{{"check", dir}, {"check", saved, "--data", restored}, {"check", saved, saved}} {
		if code, out, errs := offlineRun(t.Context(), args...); code != 2 || out != "" || !strings.HasPrefix(errs, "cairn: ") {
			t.Errorf("%q: exit %d\n%s%s", args, code, out, errs)
		}
	}

	// A backup or export from the stopped node's directory gives the same result.
	var stopped storage.BackupResult
	code, out, errs = offlineRun(t.Context(), "backup", filepath.Join(dir, "stopped"), "--data", data)
	if err := json.Unmarshal([]byte(out), &stopped); code != 0 || err != nil || stopped.Log != again.Log || stopped.Position != endPosition || stopped.Segments != again.Segments {
		t.Errorf("exit %d, %v\n%s%s", code, err, out, errs)
	}
	if code, out, errs = offlineRun(t.Context(), "export", "account-42", "--data", data); code != 0 || strings.Count(out, "\n") != 30 || !strings.HasPrefix(out, `{"type":"FundsDeposited","stream":"account-42","id":"0",`) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if _, all, _ := offlineRun(t.Context(), "export", "--data", data, "--prefix", "acc"); all != out {
		t.Errorf("got %s", all)
	}
	if code, out, errs = offlineRun(t.Context(), "export", "account-43", "--data", data); code != 1 || out != "" || !strings.HasPrefix(errs, `cairn: there is no stream "account-43" in `) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}

	_, segment = nodeData(t)
	other := serveFiles(t, filepath.Dir(segment))
	if code, _, errs := other.run(t, "", "backup", saved); code != 1 || !strings.Contains(errs, "back up into another directory") {
		t.Errorf("exit %d, %s", code, errs)
	}
	if code, _, errs := offlineRun(t.Context(), "repair", "--data", data, "--from", other.url); code != 1 || !strings.Contains(errs, "but this node has log") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// A corrupt and a missing segment are fetched from another node, after which the check passes.
func TestRepair(t *testing.T) {
	t.Parallel()
	data, segment := nodeData(t)
	f := serveFiles(t, filepath.Join(t.TempDir(), "log"))
	f.cluster.leaderless.Store(true) // a repair must work without a quorum
	if err := os.CopyFS(f.dir, os.DirFS(filepath.Dir(segment))); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := offlineRun(t.Context(), "repair", "--data", data, "--from", f.url); code != 0 || !strings.Contains(out, `"position":31,"segments":[]}`) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	b := head(t, segment)
	b[900] ^= 1
	setHead(t, segment, b)
	names, err := filepath.Glob(filepath.Join(filepath.Dir(segment), "*.seg"))
	if err != nil || len(names) < 3 {
		t.Fatalf("segments %v, %v", names, err)
	}
	last := names[len(names)-1]
	if err := os.Remove(last); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := offlineRun(t.Context(), "repair", "--data", data, "--from", "127.0.0.1:1"); code != 1 || !strings.Contains(errs, "refused") {
		t.Errorf("exit %d, %s", code, errs)
	}
	code, out, errs := offlineRun(t.Context(), "repair", "--data", data, "--from", "127.0.0.1:1,"+f.url, "-o", "text")
	want := fmt.Sprintf("copied %s\ncopied %s\nthe log is intact up to position 31: 2 segments repaired; 'cairn check' checks the rest\n", filepath.Base(segment), filepath.Base(last))
	if code != 0 || out != want || errs != "" {
		t.Errorf("exit %d\n%swant\n%s%s", code, out, want, errs)
	}
	var checked offline.Checked
	code, out, errs = offlineRun(t.Context(), "check", "--data", data)
	if err := json.Unmarshal([]byte(out), &checked); code != 0 || err != nil || len(checked.Findings) > 0 {
		t.Errorf("exit %d, %v\n%s%s", code, err, out, errs)
	}
	if code, _, errs = offlineRun(t.Context(), "repair", "--data", filepath.Join(data, "none"), "--from", f.url); code != 1 || !strings.Contains(errs, "does not exist") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// A backup to a network location is rejected, because the operating system would treat it as a relative path.
func TestBackup_RejectsRemoteLocation(t *testing.T) {
	data, _ := nodeData(t)
	t.Chdir(t.TempDir())
	for _, place := range []string{"nfs://nas/x", "file:///x", "me@nas:/x"} {
		if code, _, errs := offlineRun(t.Context(), "backup", place, "--data", data); code != 2 || !strings.Contains(errs, "mount "+place) {
			t.Errorf("backup %s: exit %d, %s", place, code, errs)
		}
		for _, command := range []string{"check", "restore"} {
			if code, _, errs := offlineRun(t.Context(), command, place); code == 0 || !strings.Contains(errs, "neither a directory nor s3://") {
				t.Errorf("%s %s: exit %d, %s", command, place, code, errs)
			}
		}
	}
	if made, err := os.ReadDir("."); err != nil || len(made) > 0 {
		t.Errorf("the working directory has %v, %v", made, err)
	}
	// Other paths with colons are valid, and a backup that an earlier release wrote to such a path is readable.
	for _, args := range []string{"backup 12:00/x --data " + data, "backup ./nfs:/nas/x --data " + data, "check nfs://nas/x"} {
		if code, _, errs := offlineRun(t.Context(), strings.Fields(args)...); code != 0 {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}

func TestBackup_QuotesCommands(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	dir := filepath.Join(t.TempDir(), "my disk")
	if _, out, errs := offlineRun(t.Context(), "backup", dir, "--data", data, "-o", "text"); !strings.Contains(out, "cairn restore '"+dir+"' --data") {
		t.Errorf("backup: %s%s", out, errs)
	}
	if _, out, errs := offlineRun(t.Context(), "restore", dir, "--data", dir+"2", "-o", "text"); !strings.Contains(out, "cairn-node -data '"+dir+"2'") {
		t.Errorf("restore: %s%s", out, errs)
	}
}
