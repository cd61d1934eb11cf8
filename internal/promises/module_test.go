package promises

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The commands of docs/start.md lead from an empty directory to green tests and a running application, in each language.
func TestFirstProgram(t *testing.T) {
	page, err := os.ReadFile("../../docs/start.md")
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	provide(t, bin, "cairn")
	t.Run("Python", func(t *testing.T) {
		r := newReader(t, string(page), bin)
		r.follow("Python")
		r.checkExcerpts()
	})
	t.Run("TypeScript", func(t *testing.T) {
		r := newReader(t, string(page), bin)
		r.follow("TypeScript")
		out := r.run(`rm test/bank.test.ts; echo 'export {};' > test/mine.test.ts; npm test`)
		if strings.Contains(out, "mistakes are not stored") {
			t.Errorf("npm test printed\n%s\nwant no test from the deleted file", out)
		}
	})
	t.Run("Go", func(t *testing.T) {
		r := newReader(t, string(page), bin)
		r.follow("Go")
		r.run("go mod tidy -diff")
		r.buildFromRepository()
	})
}

// reader types the tutorial's commands in a directory of its own.
type reader struct {
	t    *testing.T
	page string
	dir  string
	env  []string
}

func newReader(t *testing.T, page, bin string) *reader {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CAIRN_") })
	env = append(env, "PATH="+bin+":"+os.Getenv("PATH"), "PORT=0",
		"PIP_NO_INDEX=1", "PIP_DISABLE_PIP_VERSION_CHECK=1",
		"npm_config_prefer_offline=true", "npm_config_audit=false", "npm_config_fund=false", "npm_config_update_notifier=false",
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -vet=off", // make lint vets the same files
		"GONOSUMDB=*") // the repository's go.sum has verified the same modules, so the test needs no network
	return &reader{t: t, page: page, dir: t.TempDir(), env: env}
}

// block returns the code block with the index n among those of this kind that follow a heading.
func (r *reader) block(heading, kind string, n int) string {
	r.t.Helper()
	_, section, _ := strings.Cut(r.page, "# "+heading+"\n")
	all := regexp.MustCompile("(?s)```"+kind+"\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(all) <= n {
		r.t.Fatalf("docs/start.md has %d blocks of %s after the heading %q, want %d", len(all), kind, heading, n+1)
	}
	return all[n][1]
}

// command returns a shell in a process group of its own. When ctx is done, the group receives SIGINT, as from Ctrl-C.
func (r *reader) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir = r.dir
	cmd.Env = r.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

// patience limits each command, so that one that hangs fails the test with its output.
const patience = 5 * time.Minute

func (r *reader) run(script string) string {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	out, err := r.command(ctx, script).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// start runs a command until the test ends. It returns a function that waits for a line of its output, and returns the pattern's group.
func (r *reader) start(script string) (await func(pattern string) string) {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	cmd := r.command(ctx, "exec "+script)
	output, err := cmd.StdoutPipe()
	if err != nil {
		r.t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // npm and go report the interruption as a failure
	})
	lines := bufio.NewScanner(output)
	return func(pattern string) string {
		r.t.Helper()
		wanted := regexp.MustCompile(pattern)
		for lines.Scan() {
			r.t.Log(lines.Text())
			if m := wanted.FindStringSubmatch(lines.Text()); m != nil {
				return m[1]
			}
		}
		r.t.Fatalf("%s ended (%v), want a line that matches %s", script, lines.Err(), pattern)
		return ""
	}
}

// follow runs the commands under a language's heading, and then those of the rest of the page.
func (r *reader) follow(language string) {
	t := r.t
	commands := strings.Split(strings.TrimSpace(r.block(language, "sh", 0)), "\n")
	if len(commands) > 5 {
		t.Errorf("the tutorial needs %d commands, want at most 5", len(commands))
	}
	var written struct{ Commands []string }
	if err := json.Unmarshal([]byte(r.run(commands[0])), &written); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(written.Commands, commands[1:]) {
		t.Errorf("cairn init prints the commands %q, want those of the tutorial, %q", written.Commands, commands[1:])
	}
	last := len(commands) - 1
	if out := r.run(strings.Join(commands[1:last], "\n")); !regexp.MustCompile(`Ran [1-9]|pass [1-9]|(?m)^ok .*bank`).MatchString(out) {
		t.Errorf("the application's tests printed\n%s\nwant at least one that passed", out)
	}

	await := r.start(commands[last])
	node := await(`^the web UI is at (.*)/ui/$`)
	address := await(`^listening on http://(.*)$`)
	call := func(script string) string { return r.run(strings.ReplaceAll(script, "127.0.0.1:3000", address)) }
	if got, want := call(r.block("Call it", "sh", 0)), r.block("Call it", "text", 0); got != want {
		t.Errorf("the requests returned\n%s\nwant\n%s", got, want)
	}
	for body, want := range map[string]string{
		`{"amount":`:       "400",
		`{"amount":NaN}`:   "400",
		`{"amount":-1}`:    "422",
		`{"amount":1e999}`: "400 or 422", // only Go leaves the number to the schema
	} {
		got := call(`curl -s -o /dev/null -w '%{http_code}' -X PUT 127.0.0.1:3000/accounts/ada/deposits/2 -d '` + body + `'`)
		if !slices.Contains(strings.Split(want, " or "), got) {
			t.Errorf("a deposit of %s returned status %s, want %s", body, got, want)
		}
	}
	call(r.block("Run a workflow", "sh", 0))
	await(`^(paid 20 from account-ada) `)
	// The schema accepts these spellings, so the workflow must read them.
	call(`curl -s -X PUT 127.0.0.1:3000/accounts/ada/payouts/2 -d '{"amount":3.0,"due":"2020-01-01t00:00:00z"}'`)
	await(`^(paid 3)(?:\.0)? from account-ada `)

	r.run(r.block("Change it", "sh", 0))
	// The worker must not have changed the workflow's definition, so the folder is still up to date.
	r.run("export CAIRN_NODE=" + node + "\ncairn apply -f definitions --dry-run --exit-code\n" + r.block("Change it", "sh", 1))
}

// checkExcerpts compares the blocks that begin with a file's name with that file.
func (r *reader) checkExcerpts() {
	excerpts := regexp.MustCompile("(?s)```(?:yaml|python)\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(r.page, -1)
	if len(excerpts) == 0 {
		r.t.Error("docs/start.md has no excerpts")
	}
	for _, m := range excerpts {
		content, err := os.ReadFile(filepath.Join(r.dir, m[1]))
		if err != nil || !strings.Contains(string(content), m[2]) {
			r.t.Errorf("%s (%v) lacks the tutorial's excerpt\n%s", m[1], err, m[2])
		}
	}
}

// buildFromRepository replaces the Go client with that of a local Git repository, to which it redirects the tutorial's URL.
func (r *reader) buildFromRepository() {
	here, err := filepath.Abs("../..")
	if err != nil {
		r.t.Fatal(err)
	}
	repository := filepath.Join(r.t.TempDir(), "cairn.git")
	r.env = append(r.env, "HERE="+here, "REPOSITORY="+repository, "GIT_TERMINAL_PROMPT=0", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+repository+".insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/team/cairn")
	r.run(`git clone --quiet --bare "$HERE" "$REPOSITORY"; git -C "$REPOSITORY" update-ref --no-deref refs/heads/main HEAD`)
	r.run("rm -r third_party\n" + r.block("Go", "sh", 1) + "go build\ntest -x bank")
}
