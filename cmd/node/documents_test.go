package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
	sources "cairn/internal/version"
)

// elsewhere lists documented commands that this test cannot run, and what tests them instead.
var elsewhere = []struct{ command, by string }{
	{"docker ", "scripts/containers.sh"},
	{"make ", "scripts/smoke.sh and the other steps of CI"},
	{"kubectl ", "nothing, because it needs Kubernetes"},
	{"aws s3api ", "nothing, because it needs the AWS CLI"},
	{"sudo ", "scripts/systemd.sh"},
	{"scripts/cluster.sh ", "scripts/smoke.sh"},
	{"scripts/break-", "scripts/smoke.sh for the first of them"},
	{"for i in 1 2 3; do", "nothing, because it needs fixed ports; scripts/smoke.sh starts such a cluster"},
	{"cairn cluster drill ", "TestDrill_Passes of cmd/cairn, because it runs for minutes"},
	{"cairn token provider set ", "signin.test.js of httpapi/ui, because it needs a provider and a browser"},
	{"cairn work ", "TestWork_Program of cmd/cairn, because it goes on until it is interrupted"},
	{"cairn group push ", "TestGroupPush of cmd/cairn, because it speaks to another system"},
	{"psql ", "TestMigrationGuides of cmd/cairn, from the lines that the command writes"},
	{"while sleep 5", "TestMigrationGuides of cmd/cairn"},
	{"duckdb ", "scripts/duckdb.sh"},
	{"kcat ", "TestMigrationGuides of cmd/cairn"},
	{`cairn mirror "postgres:`, "the tests of cmd/cairn/mirror, because it needs Postgres"},
	{"cairn restore /backup/archive --data ./before", "TestUndoDeletion, because it needs an archive and a moment"},
	{"cairn erase 5 6", "TestUndoDeletion, because it needs the positions of the deleted events"},
	{"cairn cluster prepare ", "TestDeploy and the tests of cmd/cairn, because it needs machines"},
}

// before maps a documented command to the setup that the surrounding prose describes.
var before = map[string]string{
	"cairn check --data .cairn/node-1": `kill $FIRST; while kill -0 $FIRST 2>/dev/null; do sleep 0.05; done`,
	"cairn read '$erasures'":           `cairn backup /backup/orders`,
	"cairn restore /backup/archive":    `until cairn check /backup/archive >/dev/null 2>&1; do sleep 0.1; done`,
	"cairn context add prod":           `echo cairn_1_example >token`,
	"cairn-node -http node-1.example":  `cairn cert ca; cairn cert node node-1.example`,
	"cairn dev --single -- python3":    `curl -o client.whl http://127.0.0.1:7010/clients/cairn_events-` + sources.Number + `-py3-none-any.whl; export PYTHONPATH=$PWD/client.whl`, // start.md tests the slow installation with pip
	"cairn dev --single -- node":       `curl -O http://127.0.0.1:7010/clients/cairn-events.tgz; npm install ./cairn-events.tgz`,
	"cairn-node -auth -secret-file":    `head -c 32 /dev/urandom | base64 >/etc/cairn/secret`,
}

// slowPages take several seconds each.
var slowPages = []string{
	"projections.md", "backup.md",
	"personal-data.md",
	"security.md", "examples-account-README.md",
}

// typing is the shell prelude for a page's commands. Nodes run in the background. A node without -http uses the CLI's default
// address and replaces the previous such node. Subscriptions stop after a second.
const typing = `
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
usual= ports=($PORTS)
for language in python3 node; do
  command -v $language >/dev/null || eval "$language() { echo 'SKIPPED: there is no $language'; }"
done
cairn-node() {
  case " $* " in
    *' -http '*) ;;
    *) [ -z "$usual" ] || { kill $usual; wait $usual; } ;;
  esac
  export CAIRN_DATA=$(mktemp -d "$PWD/node.XXXXXX")/data CAIRN_RAFT=${ports[0]} CAIRN_GOSSIP=${ports[1]}
  ports=("${ports[@]:2}")
  command cairn-node "$@" 2>>nodes.log &
  case " $* " in
    *' -http '*) ;;
    *) usual=$! CAIRN_NODE=$CAIRN_HTTP; export CAIRN_NODE ;;
  esac
  until command cairn-node "$@" -check 2>/dev/null; do
    kill -0 $! 2>/dev/null || { cat nodes.log; return 1; }
    sleep 0.2
  done
}
curl() {
  local most=60 status=0
  case $1 in *N*) most=1 ;; esac
  command curl --no-progress-meter --fail-with-body --max-time $most "$@" || status=$?
  [ $status = 0 ] || [ $most$status = 128 ]
}
set -v
`

// The commands in the README and docs/ work when run in order. Each page has its own directory, and all share one cluster.
func TestDocuments(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("SKIPPED: no curl, which the documents use")
	}
	pages, err := filepath.Glob("../../docs/*.md")
	must(t, err)
	c := newCluster(t, 3)
	c.up()
	t.Run("API", func(t *testing.T) { checkAPIPage(t, c.nodes[0]) })
	pages = slices.Insert(pages, 0, "../../examples/cloudevents/README.md") // it reads position 2, which a later page would delete
	for _, file := range append(pages, "../../deploy/README.md", "../../examples/account/README.md", "../../README.md") {
		name := strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(file, "../../"), "docs/"), "/", "-")
		text, err := os.ReadFile(file)
		must(t, err)
		p := readPage(t, name, string(text))
		if p.lines.Len() == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if slices.Contains(slowPages, name) {
				sample.Long(t)
			}
			p.run(t, c)
		})
		if first := c.nodes[0]; !first.running() {
			first.start()
			first.waitReady()
		}
	}
}

// page holds a document's shell commands and the files that it shows.
type page struct {
	name  string
	lines strings.Builder
	files map[string]string
	// refused is the number of commands that must fail. The field said holds the output that the page quotes.
	refused int
	said    []string
}

var (
	fence      = regexp.MustCompile("(?ms)^( *)```([a-z]*)\n(.*?)^ *```$")
	shownFile  = regexp.MustCompile(`^(?:#|//) ([a-z0-9._-]+\.(?:yaml|json|py|mjs))\n`)
	inFolder   = regexp.MustCompile(`^# (definitions/[A-Za-z0-9/_-]+\.yaml)\n`)
	aCommand   = regexp.MustCompile(`(?m)^(bin/)?(cairn|cairn-node|curl) [^:]`)
	answered   = regexp.MustCompile(`(?m)^    (cairn: .*)$`)
	shownEvent = regexp.MustCompile(`(?m)Z  +(\w+)  +(\{.*\})$`) // the type and data in a row of 'cairn read'
	foreign    = regexp.MustCompile(`\b[a-z0-9-]+(\.[a-z0-9-]+)+:[0-9]{2,5}\b`)
	saysRefuse = `|| echo "exit code $?"`
)

func readPage(t *testing.T, name, text string) *page {
	p := &page{name: name, files: map[string]string{}}
	for _, m := range answered.FindAllStringSubmatch(text, -1) {
		p.said = append(p.said, m[1])
	}
	for _, m := range shownEvent.FindAllStringSubmatch(text, -1) {
		p.said = append(p.said, `"type":"`+m[1]+`"`, `"data":`+m[2]) // without a terminal, the output is JSON
	}
	// A definition is saved where the page shows it, so that an earlier 'cairn apply' does not find it.
	var saving strings.Builder
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		indent, kind, block := m[1], m[2], m[3]
		block = strings.TrimPrefix(strings.ReplaceAll("\n"+block, "\n"+indent, "\n"), "\n")
		if file := shownFile.FindStringSubmatch(block); file != nil {
			p.files[file[1]] = block
		}
		if file := inFolder.FindStringSubmatch(block); file != nil {
			fmt.Fprintf(&saving, "mkdir -p %s\ncat >%s <<'END'\n%sEND\n", filepath.Dir(file[1]), file[1], block)
		}
		if kind != "sh" {
			if line := aCommand.FindString(block); line != "" && kind == "" {
				t.Errorf("%s: nobody types %q…: its block is not called sh", name, line)
			}
			continue
		}
		if by := runsElsewhere(t, name, text, block); by != "" {
			line, _, _ := strings.Cut(block, "\n")
			t.Logf("%s: not typed here: %s … (by %s)", name, line, by)
			continue
		}
		p.lines.WriteString(saving.String())
		saving.Reset()
		p.lines.WriteString(strings.ReplaceAll(block, "bin/cairn", "cairn"))
		p.refused += strings.Count(block, saysRefuse)
	}
	if first, _, applies := strings.Cut(p.lines.String(), "\ncairn apply -f "); applies && !strings.Contains(first, "edition: 2027") {
		t.Errorf("%s applies a folder without the edition", name)
	}
	return p
}

// runsElsewhere returns the test or script that covers a block, or "" if this test runs it.
func runsElsewhere(t *testing.T, name, text, block string) string {
	if name == "deploy.md" { // its commands need several machines
		return "TestDeploy, and in part scripts/systemd.sh"
	}
	if name == "kubernetes.md" {
		return "scripts/kubernetes.sh"
	}
	if name == "start.md" { // its commands run an application in each language
		return "TestFirstProgram of internal/promises"
	}
	if name == "web-app.md" { // its commands need the running example
		return "scripts/booking.sh"
	}
	if name == "recovery.md" { // its commands need a broken cluster
		heading := text[:strings.Index(text, block)]
		heading = heading[strings.LastIndex(heading, "\n## ")+4:]
		heading, _, _ = strings.Cut(heading, "\n")
		opened := fmt.Sprintf("newOperator(t, %q, %q", name, heading)
		files, err := filepath.Glob("*_test.go")
		must(t, err)
		for _, file := range files {
			if b, err := os.ReadFile(file); err == nil && bytes.Contains(b, []byte(opened)) {
				return file
			}
		}
		if heading != "Damaged data" { // these commands work on a healthy cluster
			t.Errorf("%s: nobody types the lines under %q", name, heading)
		}
	}
	for _, e := range elsewhere {
		if strings.HasPrefix(block, e.command) || strings.Contains(block, "\n"+e.command) {
			return e.by
		}
	}
	return ""
}

func (p *page) run(t *testing.T, c *group) {
	dir, started := t.TempDir(), time.Now()
	must(t, os.Mkdir(filepath.Join(dir, "run"), 0o700))
	usual, named := testnode.FreeAddress(t), "localhost"+strings.TrimPrefix(testnode.FreeAddress(t), "127.0.0.1")
	between := make([]string, 2*strings.Count(p.lines.String(), "cairn-node "))
	for i := range between {
		between[i] = testnode.FreeAddress(t)
	}
	first := c.nodes[0]
	script := p.lines.String()
	for line, what := range before {
		script = strings.ReplaceAll("\n"+script, "\n"+line, "\n"+what+"\n"+line)
	}
	places := strings.NewReplacer(
		".cairn/node-1", first.dir,
		"127.0.0.1:7010", first.http, "127.0.0.1:7020", c.nodes[1].http, "127.0.0.1:7030", c.nodes[2].http,
		"127.0.0.1:7070", usual, "node-1.example:7070", named, "node-2.example:7070", named,
		"/run/cairn", "run", "/etc/cairn", "run", "/backup/", "run/",
	)
	script = places.Replace(script)
	for name, text := range p.files {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(places.Replace(text)), 0o600))
	}
	for _, host := range foreign.FindAllString(script, -1) {
		if !strings.HasPrefix(host, "127.0.0.1:") {
			t.Fatalf("it speaks to %s, which is none of this test's nodes", host)
		}
	}
	binary, err := commandBinary()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "bash", "-c", typing+script)
	cmd.Dir = dir
	cmd.Env = append(plainEnvironment(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "HOME="+dir, "XDG_CONFIG_HOME="+dir,
		"CAIRN_HTTP="+usual, "PORTS="+strings.Join(between, " "), fmt.Sprint("FIRST=", first.pid()))
	if p.name != "security.md" { // that page starts its own nodes
		cmd.Env = append(cmd.Env, "CAIRN_NODE="+first.http+","+c.nodes[1].http+","+c.nodes[2].http)
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets the script stop its nodes
	out, err := cmd.CombinedOutput()
	screen := string(out)
	if err != nil {
		t.Fatalf("the last of these lines: %v\n%s", err, screen)
	}
	if got := len(regexp.MustCompile(`(?m)^exit code [0-9]`).FindAllString(screen, -1)); got != p.refused {
		t.Errorf("%d lines are refused, not %d:\n%s", got, p.refused, screen)
	}
	if i := slices.IndexFunc(p.said, func(said string) bool { return !strings.Contains(screen, said) }); i >= 0 {
		t.Errorf("nobody says %q:\n%s", p.said[i], screen)
	}
	t.Logf("%s, %d lines", time.Since(started).Round(time.Millisecond), strings.Count(script, "\n"))
}
