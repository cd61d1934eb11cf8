package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// Every command has help text and examples.
func TestRun_Help(t *testing.T) {
	t.Parallel()
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Name() == "help" || cmd.Name() == "completion" || cmd.Name() == "serve" { // serve uses the help of cairn-node
			return
		}
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		var out bytes.Buffer
		if err := run(t.Context(), args, strings.NewReader(""), &out, &out); err != nil {
			t.Errorf("%q: %v", args, err)
		}
		for _, want := range []string{"Usage:", "Examples:\n  cairn", "--node", "--output"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%q: no %q in its help", args, want)
			}
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newRoot(&cli.App{}))
}

// A usage error is one line that points to the help, and is reported before any node is contacted.
func TestRun_Usage(t *testing.T) {
	t.Parallel()
	tests := []struct {
		args, want string
	}{
		{"raed", `there is no command "raed" (did you mean read?); see 'cairn --help'`},
		{"cluster satus", `there is no command "satus" (did you mean status?); see 'cairn cluster --help'`},
		{"read a --nope", `unknown flag: --nope; see 'cairn read --help'`},
		{"read a -o xml", `--output is auto, text or json, not "xml"; see 'cairn read --help'`},
		{"read a --timeout 0s", `--timeout must be above 0, not 0s; see 'cairn read --help'`},
		{"read", `specify a stream or --all; see 'cairn read --help'`},
		{"read a b", `read takes one stream, not 2; see 'cairn read --help'`},
		{"read a --all", `specify a stream or --all, not both; see 'cairn read --help'`},
		{"read a --category T", `a single stream can be filtered only by --type and --tag; see 'cairn read --help'`},
		{"read a --id 7 --tag T", `--id selects one event and cannot be combined with a filter; see 'cairn read --help'`},
		{"export a --prefix a", `specify a stream or --prefix, not both; see 'cairn export --help'`},
		{"read ..", `stream: must not be '.' or '..'; see 'cairn read --help'`},
		{"read a --limit -1", `--limit must be 0 or more; see 'cairn read --help'`},
		{"read --position 3 --all", `--position selects one event and cannot be combined with a stream or filter; see 'cairn read --help'`},
		{"read --all --desc --from 3", `--from and --desc cannot be combined when reading all streams; see 'cairn read --help'`},
		{"read --since yesterday", `--since: "yesterday" is neither a date such as 2026-01-31 nor a time such as 2026-01-31T09:30:00Z (RFC 3339); see 'cairn read --help'`},
		{"tail --now --from-start", `specify only one of --now, --after and --from-start; see 'cairn tail --help'`},
		{"append", `name the stream: cairn append account-42; see 'cairn append --help'`},
		{`append a --type T --data {"amount": 100}`, `append takes the name of one stream, not also "100}"; put text with spaces or quotes into single quotes, such as --data '{"amount":100}'; see 'cairn append --help'`},
		{"append a --type T --data {amount:100}", `--data is not JSON: {amount:100} (keys and strings need double quotes, which shells remove: write '{"amount":100}'); see 'cairn append --help'`},
		{"append a --type T --data '{amount:100}'", `--data is not JSON: '{amount:100}' (this shell keeps single quotes: write "{\"amount\":100}"); see 'cairn append --help'`},
		{"append a --typ T", `unknown flag: --typ (did you mean --type?); see 'cairn append --help'`},
		{"cluster status -node x", `unknown shorthand flag: 'n' in -node (did you mean --node?); see 'cairn cluster status --help'`},
		{"help nothing", `there is no command "nothing"; see 'cairn --help'`},
		{"help cluster satus", `there is no command "satus" (did you mean status?); see 'cairn cluster --help'`},
		{"get a", `there is no command "get" (did you mean read?); see 'cairn --help'`},
		{"status", `there is no command "status" (did you mean cluster status?); see 'cairn --help'`},
		{"apply", `name a folder with --file; see 'cairn apply --help'`},
		{"apply -f ../../go.mod", `../../go.mod is a file, and apply takes a folder: name the folder with all definitions, or apply one projection with 'cairn projection apply -f ../../go.mod'; see 'cairn apply --help'`},
		{"append a", `--type is not set, and stdin contains no events; see 'cairn append --help'`},
		{"append a --id x", `--id describes a single event, which needs --type; see 'cairn append --help'`},
		{"append a --type T --data {", `--data is not JSON: { (unexpected EOF after offset 1); see 'cairn append --help'`},
		{"append a --type T --data hello", `--data is not JSON: hello (a string needs quotes: '"…"'; other content needs --content-type); see 'cairn append --help'`},
		{`append a --type T --data "\ud83d"`, `--data is not JSON: "\ud83d" (it has half of a surrogate pair: a character such as 😀 is \ud83d\ude00); see 'cairn append --help'`},
		{"append a --type T --meta 1", `--meta is not a JSON object: 1; see 'cairn append --help'`},
		{"append a --type T --exists --missing", `specify only one of --expect-version, --exists and --missing; see 'cairn append --help'`},
		{"find", `find takes one search string, in quotes if it contains spaces; see 'cairn find --help'`},
		{"streams a", `streams takes no arguments, not "a"; see 'cairn streams --help'`},
		{"import a b", `importing several files requires --data, without --dry-run or --print; see 'cairn import --help'`},
		{"import --window 0", `--window must be 1 or more; see 'cairn import --help'`},
		{"cluster size five", `size takes the number of voters; see 'cairn cluster size --help'`},
		{"cluster remove", `remove takes the id of one member; 'cairn cluster status' lists them; see 'cairn cluster remove --help'`},
		{"bench --clients 0", `--clients must be from 1 to 10,000; see 'cairn bench --help'`},
		{"bench --size 1", `--size must be 2 or more, and an append at most 2 MiB; see 'cairn bench --help'`},
		{"backup", `backup takes a directory; see 'cairn backup --help'`},
		{"backup s3://a/b", `backup writes into a directory; nodes that run with -archive s3://a/b keep a copy there; see 'cairn backup --help'`},
		{"backup a b", `backup takes a directory; see 'cairn backup --help'`},
		{"restore", `restore takes a directory with a backup; see 'cairn restore --help'`},
		{"restore a --at yesterday", `--at: "yesterday" is neither a date such as 2026-01-31 nor a time such as 2026-01-31T09:30:00Z (RFC 3339); see 'cairn restore --help'`},
		{"restore a --at-position 0", `--at-position must be 1 or more; see 'cairn restore --help'`},
		{"repair", `specify the address of a running node of the cluster with --from; see 'cairn repair --help'`},
		{"repair ./data", `repair takes no arguments, not "./data"; see 'cairn repair --help'`},
		{"repair --from ftp://x", `--from: node "ftp://x" is not an address such as http://127.0.0.1:7070; see 'cairn repair --help'`},
		{"streams --node ftp://x", `node "ftp://x" is not an address such as http://127.0.0.1:7070; see 'cairn --help'`},
	}
	for _, test := range tests {
		t.Run(test.args, func(t *testing.T) {
			var errs bytes.Buffer
			code := cli.Report(run(t.Context(), strings.Fields(test.args), strings.NewReader(""), &errs, &errs), &errs)
			if got, want := errs.String(), "cairn: "+test.want+"\n"; code != cli.ExitUsage || got != want {
				t.Errorf("exit %d\ngot  %swant %s", code, got, want)
			}
		})
	}
}

func TestRun_Version(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--version", "version", "--timeout 1s version"} {
		var out bytes.Buffer
		err := run(t.Context(), strings.Fields(args), strings.NewReader(""), &out, &out)
		if want := "cairn " + version + "\n"; err != nil || out.String() != want {
			t.Errorf("%s printed %q (%v), want %q", args, &out, err, want)
		}
	}
}

// Extra arguments are usage errors. So is an empty argument, which probably comes from an unset variable.
func TestRun_Arguments(t *testing.T) {
	t.Parallel()
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			check(sub)
		}
		for _, args := range [][]string{{}, {""}, strings.Fields(strings.Repeat("7 ", 20))} {
			if err := cmd.ValidateArgs(args); cmd.Name() != "help" && err != nil && !cli.Is[*cli.UsageError](err) {
				t.Errorf("%s %q: %v", cmd.CommandPath(), args, err)
			}
		}
	}
	check(newRoot(new(cli.App)))
	for _, args := range [][]string{{"find", ""}, {"expire", ""}, {"mirror", "shop.sqlite", ""}, {"sql", ""}, {"read", ""}, {"state", ""}, {"export", ""}, {"why", ""}} {
		if err := run(t.Context(), args, strings.NewReader(""), io.Discard, io.Discard); !cli.Is[*cli.UsageError](err) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

// noSpace refuses writes, as a full disk does.
type noSpace struct{}

func (noSpace) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// A committed change succeeds even if its result cannot be printed, because a retry would duplicate an append.
func TestRun_ResultNotWritten(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.Replace("DELETE /v1/", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("made") { // a revocation returns the tokens that the revoked token created
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(`{"made":[]}`))
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	for _, args := range []string{"append jobs --type Run", "import --stream jobs", "projection delete p", "cluster size 3", "token revoke t"} {
		var errs bytes.Buffer
		code := cli.Report(run(t.Context(), append(strings.Fields(args), "--node", n.url), strings.NewReader(`{"type":"Run"}`), noSpace{}, &errs), &errs)
		if code != 0 || !strings.HasPrefix(errs.String(), "cairn: the command succeeded, but the output could not be written (no space left on device): ") {
			t.Errorf("%s: exit %d, %s", args, code, errs.String())
		}
	}
	if got := len(n.events()); got != 2 {
		t.Errorf("the log has %d events, want 2", got)
	}
	if code := cli.Report(run(t.Context(), []string{"read", "jobs", "--node", n.url}, strings.NewReader(""), noSpace{}, io.Discard), io.Discard); code != cli.ExitError {
		t.Errorf("a read without its output exits with %d", code)
	}
}

// An unset shell variable must not select another node, another directory or all events.
func TestRun_EmptyFlagValue(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, args := range []string{
		"backup x --data=", "export --data=", "check --data=", "repair --from 127.0.0.1:1 --data=", "rebuild --data=", "recover --data=",
		"recover --secret-file=", "recover --lost=", "restore x --data=", "restore x --id=", "restore x --at=", "restore x --raft=",
		"append a --type T --id=", "append a --idempotency-key=", "state a --at=", "repair --from=", "repair --from=127.0.0.1:1,", "schema put T 1 --file=", "cluster status --node=", "read a --node=127.0.0.1:1, ",
	} {
		var errs bytes.Buffer
		code := cli.Report(run(t.Context(), strings.Fields(args), strings.NewReader(""), &errs, &errs), &errs)
		if code != cli.ExitUsage || !strings.Contains(errs.String(), " is empty; see 'cairn ") {
			t.Errorf("%s: exit %d, %s", args, code, errs.String())
		}
	}
	for _, command := range []string{"backup", "restore", "check"} {
		var errs bytes.Buffer
		if code := cli.Report(run(t.Context(), []string{command, ""}, nil, &errs, &errs), &errs); code != cli.ExitUsage {
			t.Errorf("%s of an empty directory: exit %d, %s", command, code, errs.String())
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}
}

func TestRun_NoNodeResponds(t *testing.T) {
	t.Parallel()
	var errs bytes.Buffer
	code := cli.Report(run(t.Context(), []string{"read", "a", "--node", "127.0.0.1:1"}, strings.NewReader(""), &errs, &errs), &errs)
	if code != cli.ExitError || !strings.HasPrefix(errs.String(), "cairn: no node responds at 127.0.0.1:1 (") || strings.Count(errs.String(), "\n") != 1 {
		t.Errorf("exit %d, %s", code, errs.String())
	}
}

func TestRun_NodeOfEnvironment(t *testing.T) {
	f := newTestNode(t)
	t.Setenv("CAIRN_NODE", "127.0.0.1:1,"+f.url)
	var out bytes.Buffer
	if err := run(t.Context(), []string{"cluster", "status"}, nil, &out, &out); err != nil || !strings.Contains(out.String(), memserver.LogID) {
		t.Errorf("got %s, %v", out.String(), err)
	}
}

// account returns a node with the sample account events that the tests read.
func account(t *testing.T) *testNode {
	f := newTestNode(t)
	f.Add(event.Event{Stream: "account-42", Type: "FundsDeposited", ID: "d", Data: []byte(`{"amount":100}`), Tags: []string{"customer:9"}},
		event.Event{Stream: "photo-7", Type: "PhotoTaken", ID: "p", ContentType: "image/png", Data: []byte{1, 2, 3}},
		event.Event{Stream: "account-42", Type: "FundsWithdrawn", ID: "w", Data: []byte(`{"amount":30,"why":"` + "\u009b" + `31m"}`)})
	return f
}

const (
	lineDeposited = `{"position":2,"stream":"account-42","version":1,"time":"2026-01-02T03:04:02.000000000Z","id":"d","type":"FundsDeposited","tags":["customer:9"],"data":{"amount":100}}` + "\n"
	linePhoto     = `{"position":3,"stream":"photo-7","version":1,"time":"2026-01-02T03:04:03.000000000Z","id":"p","type":"PhotoTaken","content_type":"image/png","data_base64":"AQID"}` + "\n"
	lineWithdrawn = `{"position":4,"stream":"account-42","version":2,"time":"2026-01-02T03:04:04.000000000Z","id":"w","type":"FundsWithdrawn","data":{"amount":30,"why":"` + "\u009b" + `31m"}}` + "\n"
)

func TestRead(t *testing.T) {
	t.Parallel()
	f := account(t)
	tests := []struct {
		args, want string
	}{
		{"read account-42", lineDeposited + lineWithdrawn},
		{"read account-42 --from 2", lineWithdrawn},
		{"read account-42 --desc --limit 1", lineWithdrawn},
		{"read account-42 --type FundsWithdrawn", lineWithdrawn},
		{"read account-42 --tag customer:9 --from 1", lineDeposited},
		{"tail account-42 --from-start --type FundsWithdrawn --limit 1", lineWithdrawn},
		{"read --all --from 2", lineDeposited + linePhoto + lineWithdrawn},
		{"read --type PhotoTaken --type FundsDeposited", lineDeposited + linePhoto},
		{"read --position 3", linePhoto},
		{"read account-42 -o text", "VERSION  POSITION  TIME                            TYPE            DATA\n" +
			"      1         2  2026-01-02T03:04:02.000000000Z  FundsDeposited  {\"amount\":100} #customer:9\n" +
			"      2         4  2026-01-02T03:04:04.000000000Z  FundsWithdrawn  {\"amount\":30,\"why\":\"\\u009b31m\"}\n"},
		{"read --all -o text", "POSITION  STREAM      VERSION  TIME                            TYPE            DATA\n" +
			"       1  $log              1  1970-01-01T00:00:00.000000001Z  log-created     {\"log_id\":\"" + memserver.LogID + "\",\"segment_size\":67108864,\"cluster_version\":13}\n" +
			"       2  account-42        1  2026-01-02T03:04:02.000000000Z  FundsDeposited  {\"amount\":100} #customer:9\n" +
			"       3  photo-7           1  2026-01-02T03:04:03.000000000Z  PhotoTaken      <image/png, 3 bytes>\n" +
			"       4  account-42        2  2026-01-02T03:04:04.000000000Z  FundsWithdrawn  {\"amount\":30,\"why\":\"\\u009b31m\"}\n"},
		{"read --type Nothing -o text", "nothing was found\n"},
	}
	for _, test := range tests {
		if got := f.ok(t, "", strings.Fields(test.args)...); got != test.want {
			t.Errorf("%s\ngot\n%s\nwant\n%s", test.args, got, test.want)
		}
	}
	f.ok(t, "", "read", "--tag", "a:1,2", "--category", "c", "--since", "2026-01-02T00:00:00+01:00", "--local")
	if got := f.Requests("category="); len(got) != 1 || got[0] != "GET /v1/events?category=c&consistency=local&from_time=2026-01-01T23%3A00%3A00.000000000Z&limit=1000&tag=a%3A1%2C2&timeout=4s" {
		t.Errorf("got %s", got)
	}
	for position, newest := range map[string]string{"99": ": the newest is at 4", "5": ""} {
		if code, out, errs := f.run(t, "", "read", "--position", position, "--raw"); code != 1 || out != "" || errs != "cairn: there is no event at position "+position+newest+"\n" {
			t.Errorf("position %s: exit %d, %s%s", position, code, out, errs)
		}
	}
	if code, out, errs := f.run(t, "", "read", "account-1"); code != 1 || out != "" || errs != `cairn: stream "account-1" does not exist; 'cairn streams' lists the streams`+"\n" {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

func TestAppend(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := filepath.Join(t.TempDir(), "data.json")
	if err := os.WriteFile(file, []byte(" {\"from\":\"file\"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name, stdin, args string
		want              string // expected in stdout
		event             string // the last event, as a read returns it
	}{
		{"text", "", `append a --type T --data {"n":1} --id one --tag x:1 --tag y --correlation-id c --causation-id d --meta {"m":1} -o text`,
			"a is at version 1: 1 event at position 2\n",
			`{"position":2,"stream":"a","version":1,"time":"2026-01-02T03:04:02.000000000Z","id":"one","type":"T","tags":["x:1","y"],"correlation_id":"c","causation_id":"d","data":{"n":1},"meta":{"m":1}}`},
		{"again", "", `append a --type T --data {"n":1} --id one --tag x:1 --tag y --correlation-id c --causation-id d --meta {"m":1} -o text`, "a is at version 1: it had been appended before, at position 2\n", ""},
		{"json", "", `append a --type T --id two --expect-version 1`,
			`{"first_position":3,"last_position":3,"version":2,"versions":{"a":2},"time":"2026-01-02T03:04:03.000000000Z","duplicate":false,"ids":["two"]}` + "\n", ""},
		{"file", "", `append a --type T --id three --compensates one --exists -o text --data @` + file, "a is at version 3: 1 event at position 4\n",
			`{"position":4,"stream":"a","version":3,"time":"2026-01-02T03:04:04.000000000Z","id":"three","type":"T","compensates":"one","data":{"from":"file"}}`},
		{"stdin", "hello", `append b --type T --id four --missing -o text --content-type text/plain --data -`, "b is at version 1: 1 event at position 5\n",
			`{"position":5,"stream":"b","version":1,"time":"2026-01-02T03:04:05.000000000Z","id":"four","type":"T","content_type":"text/plain","data_base64":"aGVsbG8="}`},
		{"several", "{\"type\":\"U\",\"id\":\"five\"}\n\n {\"type\":\"V\",\"stream\":\"b\"}", `append b -o text`, "b is at version 3: 2 events at positions 6 to 7\n", ""},
		{"as read", lineDeposited, `append account-42 -o text`, "account-42 is at version 1: 1 event at position 8\n",
			`{"position":8,"stream":"account-42","version":1,"time":"2026-01-02T03:04:08.000000000Z","id":"d","type":"FundsDeposited","tags":["customer:9"],"data":{"amount":100}}`},
		{"key", "", `append b --type T --idempotency-key k -o text`, "b is at version 4: 1 event at position 9\n",
			`{"position":9,"stream":"b","version":4,"time":"2026-01-02T03:04:09.000000000Z","id":"k/0","type":"T","data":null}`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := f.ok(t, test.stdin, strings.Fields(test.args)...); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
			if got := string(event.AppendJSON(nil, &f.All()[len(f.events())])); test.event != "" && got != test.event {
				t.Errorf("got  %s\nwant %s", got, test.event)
			}
		})
	}
	n := len(f.events())
	for args, want := range map[string]string{
		"append a --type T --expect-version 9":       `cairn: conflict: stream "a" is at version 3, not 9; reread the stream before you retry` + "\n",
		"append a --type T --missing --id something": `cairn: conflict: stream "a" already exists, at version 3; reread the stream before you retry` + "\n",
	} {
		if code, out, errs := f.run(t, "", strings.Fields(args)...); code != cli.ExitConflict || out != "" || errs != want {
			t.Errorf("%s: exit %d, %s%s", args, code, out, errs)
		}
	}
	for stdin, want := range map[string]string{
		"{\"type\":\"T\"}\nnonsense":    "cairn: line 2: body: is not valid JSON",
		`{"type":"T","stream":"other"}`: `cairn: line 1: it belongs to stream "other"; use 'cairn import' for several streams`,
	} {
		if code, _, errs := f.run(t, stdin, "append", "a"); code != cli.ExitError || !strings.HasPrefix(errs, want) {
			t.Errorf("%q: exit %d, %s", stdin, code, errs)
		}
	}
	if len(f.events()) != n {
		t.Error("something was appended by what failed")
	}
}

// The CLI stops waiting for a command that ignores a signal.
func TestWaitFor_UnresponsiveCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		done, saved := errors.New("done"), errors.New("saved its state")
		ended <- done
		if err := waitFor(ctx, new(cli.App), func() {}, ended); !errors.Is(err, done) {
			t.Errorf("got %v", err)
		}
		cancel()
		stopped := false
		if err := waitFor(ctx, new(cli.App), func() { stopped = true }, ended); !errors.Is(err, context.Canceled) || !stopped {
			t.Errorf("got %v, a second signal ends it: %v", err, stopped)
		}
		node := new(cli.App)
		node.SlowShutdown.Store(true)
		time.AfterFunc(10*shutdownGrace, func() { ended <- saved })
		if err := waitFor(ctx, node, func() {}, ended); !errors.Is(err, saved) {
			t.Errorf("a node that stops is given up: %v", err)
		}
	})
}

// A command that is waiting for stdin can be interrupted.
func TestStdin_Interrupted(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for _, args := range []string{"append a", "append a --type T --data -", "import", "projection apply -f -", "schema put T 1 -f -"} {
		in, feed := io.Pipe()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- run(ctx, append(strings.Fields(args), "--node", f.url), in, io.Discard, io.Discard)
			_ = in.Close()
		}()
		if _, err := io.WriteString(feed, "{"); err != nil { // returns once the command is reading
			t.Fatal(err)
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", args, err)
		}
		_ = feed.Close()
	}
}

func TestTail(t *testing.T) {
	t.Parallel()
	f := account(t)
	for args, want := range map[string]string{
		"tail account-42 --from-start --limit 2":      lineDeposited + lineWithdrawn,
		"tail --after 2 -n 1":                         linePhoto,
		"tail --after 2@" + memserver.LogID + " -n 1": linePhoto,
		"tail --type FundsWithdrawn --after 0 -n 1 -o text": "POSITION  STREAM      VERSION  TIME                            TYPE            DATA\n" +
			"       4  account-42        2  2026-01-02T03:04:04.000000000Z  FundsWithdrawn  {\"amount\":30,\"why\":\"\\u009b31m\"}\n",
	} {
		if got := f.ok(t, "", strings.Fields(args)...); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

// New events are printed immediately, and Ctrl-C is not an error.
func TestTail_Live(t *testing.T) {
	t.Parallel()
	f := account(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	printed := make(chan string)
	var errs bytes.Buffer
	done := make(chan error)
	go func() {
		out := writerFunc(func(b []byte) {
			select {
			case printed <- string(b):
			case <-ctx.Done():
			}
		})
		done <- run(ctx, []string{"tail", "--node", f.url}, strings.NewReader(""), out, &errs)
	}()
	// Events appended before tail has looked up the end of the log are not printed.
	for got := ""; got == ""; {
		f.Add(event.Event{Stream: "a", Type: "first"})
		select {
		case got = <-printed:
			if !strings.Contains(got, `"first"`) {
				t.Fatalf("got %s", got)
			}
		case <-time.After(10 * time.Millisecond):
		}
	}
	f.Add(event.Event{Stream: "a", Type: "second"})
	for got := range printed {
		if strings.Contains(got, `"second"`) {
			break
		}
	}
	cancel()
	if err := <-done; err != nil || errs.Len() > 0 {
		t.Errorf("got %v, %s", err, errs.String())
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

func TestStreams(t *testing.T) {
	t.Parallel()
	f := account(t)
	for args, want := range map[string]string{
		"streams":                           `{"stream":"$log","version":1}` + "\n" + `{"stream":"account-42","version":2}` + "\n" + `{"stream":"photo-7","version":1}` + "\n",
		"streams --prefix account-":         `{"stream":"account-42","version":2}` + "\n",
		"streams --after account-42 -n 1":   `{"stream":"photo-7","version":1}` + "\n",
		"streams -o text":                   "STREAM      VERSION\n$log              1\naccount-42        2\nphoto-7           1\n",
		"streams -o text --prefix nowhere-": "nothing was found\n",
	} {
		if got := f.ok(t, "", strings.Fields(args)...); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

func TestCluster(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for args, want := range map[string]string{
		"cluster status -o text": "log " + memserver.LogID + ", term 3, leader node-1\n" +
			"1 of 2 voters alive: too few to write; dead: node-2; it should have 3 voters\narchive: none, so only 'cairn backup' makes backups\n\n" +
			"NODE    ROLE    ALIVE  APPLIED  LAG  VERSION  HTTP\n" +
			"node-1  leader  yes         12    0  v1       NODE\n" +
			"node-2  voter   no           9    3  v1       NODE\n",
		"cluster status": `{"log":"` + memserver.LogID + `","time":"NOW","ancestors":[],"leader":"node-1","term":3,"size":3,"survives":0,"members":[{"id":"node-1","server":"node-1~5f3a01bc","http":"NODE","role":"leader","alive":true,"applied":12,"lag":0,"version":"v1"},` +
			`{"id":"node-2","server":"node-2~5f3a01bc","http":"NODE","role":"voter","alive":false,"applied":9,"lag":3,"version":"v1"}],"cluster_version":13}` + "\n",
		"cluster size 4":                 `{"size":4}` + "\n",
		"cluster size 4 -o text":         "the cluster will have 4 voters; an even number survives no more failures than 3\n",
		"cluster upgrade":                `{"cluster_version":13,"held":false}` + "\n",
		"cluster upgrade --hold -o text": "cluster version 13 stays active until 'cairn cluster upgrade'\n",
		"cluster transfer":               `{"leader":"node-1"}` + "\n",
		"cluster transfer node-1 -otext": "node-1 is the leader\n",
		"cluster remove node-2":          `{"removed":"node-2","server":"node-2~5f3a01bc"}` + "\n",
		"cluster remove node-2 --live":   `{"removed":"node-2","server":"node-2~5f3a01bc"}` + "\n",
		"cluster remove node-1 --live":   `{"removed":"node-1","server":"node-1~5f3a01bc"}` + "\n",
		"cluster remove node-2 -o text":  "removed node-2~5f3a01bc; keep its data directory if it was restored or recovered, because it may have other events\n",
	} {
		got := strings.ReplaceAll(f.ok(t, "", strings.Fields(args)...), f.url, "NODE")
		if got = regexp.MustCompile(`"time":"[^"]+"`).ReplaceAllString(got, `"time":"NOW"`); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", args, got, want)
		}
	}
	if code, _, errs := f.run(t, "", "cluster", "size", "12"); code != 1 || errs != "cairn: size: a cluster has 1 to 9 voters\n" {
		t.Errorf("exit %d, %s", code, errs)
	}
	if code, _, errs := f.run(t, "", "cluster", "remove", "node-1"); code != 1 || errs != "cairn: remove: specify its server ID\n" {
		t.Errorf("remove a reused name without --live: exit %d, %s, want the cluster's refusal", code, errs)
	}
	if code, _, errs := f.run(t, "", "cluster", "remove", "node-9"); code != 1 || errs != `cairn: remove: there is no member "node-9"; 'cairn cluster status' lists them`+"\n" {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// Without a leader, a change waits until the timeout. The error then gives the reason, even if an append's outcome is unknown.
func TestRun_NoLeader(t *testing.T) {
	f := newTestNode(t)
	f.cluster.leaderless.Store(true)
	f.hang()
	for _, args := range []string{"cluster size 4", "cluster remove node-2", "cluster upgrade", "cluster transfer", "append a --type T"} {
		code, _, errs := f.run(t, "", append(strings.Fields(args), "--timeout", "1s")...)
		if code != 1 || !strings.Contains(errs, cli.NoLeader) {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
	f.cluster.leaderless.Store(false)
	if code, _, errs := f.run(t, "", "cluster", "size", "4", "--timeout", "1s"); code != 1 || !strings.Contains(errs, "no response within 1s") {
		t.Errorf("with a leader: exit %d, %s", code, errs)
	}
}

// If nodes lack a route, the error asks for an upgrade, even if other nodes are down. One upgraded node is enough to put a
// cluster version upgrade on hold.
func TestCluster_OldNodes(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	old := true
	for _, route := range []string{"PUT /v1/cluster/size", "POST /v1/cluster/upgrade"} {
		f.Replace(route, func(w http.ResponseWriter, r *http.Request) {
			if old {
				fail(w, 404, "not-found", "there is no route "+r.URL.Path, "")
			}
		})
	}
	f.growOld()
	for _, args := range []string{"size 4", "upgrade", "upgrade --hold"} {
		what, _, _ := strings.Cut(args, " ")
		want := "cairn: " + what + ": the nodes run an older release that does not support this: upgrade them first\n"
		code, _, errs := f.run(t, "", append(strings.Fields("cluster "+args), "--node", "127.0.0.1:1")...)
		if code != 1 || errs != want {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
	old = false // one of the two nodes is upgraded, and the other reports the status
	for form, want := range map[string]string{"text": "cluster version stays active until 'cairn cluster upgrade'\n", "json": `{"held":true}` + "\n"} {
		if out := f.ok(t, "", "cluster", "upgrade", "--hold", "-o", form); out != want {
			t.Errorf("got %s", out)
		}
	}
}
