// Command packaging builds the release artifacts: archives of static binaries, Debian packages and their checksums.
// `make dist` runs it.
//
// Builds are reproducible with the Go version that `make dist` selects: all timestamps are the commit's, and no file
// contains a build path or user name.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// allTargets lists the platforms that are built by default. The Windows archive has no server.
const allTargets = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64"

// noDWARF matches the Makefile's flags, so that both share Go's cache. The programs are linked without that data anyway.
const noDWARF = "-gcflags=all=-dwarf=false"

// release describes the build of one commit.
type release struct {
	source  string // checkout of the commit
	out     string // output directory
	work    string // temporary directory, deleted after the build
	version string
	time    time.Time
}

func main() {
	var r release
	var targets string
	var seconds int64
	flag.StringVar(&r.source, "source", "../..", "directory of the sources")
	flag.StringVar(&r.out, "out", "../../dist", "directory for the files; what it holds is deleted")
	flag.StringVar(&r.version, "version", "devel", "version of the sources")
	flag.Int64Var(&seconds, "time", 0, "when they were committed, in seconds since 1970")
	flag.StringVar(&targets, "targets", allTargets, "systems to build for")
	flag.Parse()
	r.time = time.Unix(seconds, 0).UTC()
	if err := r.make(strings.FieldsFunc(targets, func(c rune) bool { return c == ',' || c == ' ' })); err != nil {
		fmt.Fprintf(os.Stderr, "packaging: %v\n", err)
		os.Exit(1)
	}
}

func (r *release) make(targets []string) (err error) {
	if err := os.RemoveAll(r.out); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "cairn-packaging-"); err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	if err := errors.Join(r.describe(), r.manual(), r.notices()); err != nil {
		return err
	}
	for _, target := range targets {
		system, processor, found := strings.Cut(target, "/")
		if !found {
			return fmt.Errorf("%q is not a system and a processor, such as linux/amd64", target)
		}
		if err := r.target(system, processor); err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
	}
	return r.sum()
}

// describe runs a native build of the CLI to generate the manual pages and shell completions.
func (r *release) describe() error {
	if err := r.build("", "", "cairn", "host"); err != nil {
		return err
	}
	cairn := filepath.Join(r.work, "host", "cairn")
	if out, err := exec.Command(cairn, "man", filepath.Join(r.work, "man")).CombinedOutput(); err != nil {
		return fmt.Errorf("manual pages: %w\n%s", err, out)
	}
	if err := os.Mkdir(filepath.Join(r.work, "completions"), 0o755); err != nil {
		return err
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		text, err := exec.Command(cairn, "completion", shell).Output()
		if err != nil {
			return fmt.Errorf("completions of %s: %w", shell, err)
		}
		if err := os.WriteFile(filepath.Join(r.work, "completions", "cairn."+shell), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// noticesFile has the licences of the linked modules.
const noticesFile = "THIRD-PARTY-NOTICES"

// notices generates noticesFile in r.work.
func (r *release) notices() error {
	to, err := filepath.Abs(filepath.Join(r.work, noticesFile))
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "run", "-trimpath", noDWARF, "./internal/notices", to)
	cmd.Dir = r.source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("licence notices: %w\n%s", err, out)
	}
	return nil
}

// build compiles one program into a subdirectory of r.work. An empty system selects the host platform.
func (r *release) build(system, processor, program, dir string) error {
	source := map[string]string{"cairn": "./cmd/cairn", "cairn-node": "./cmd/node"}[program]
	to, err := filepath.Abs(filepath.Join(r.work, dir, program))
	if err != nil {
		return err
	}
	if system == "windows" {
		to += ".exe"
	}
	cmd := exec.Command("go", "build", "-trimpath", noDWARF, "-buildvcs=false", "-ldflags", "-s -w -X main.version="+r.version, "-o", to, source)
	cmd.Dir = r.source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+processor)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", program, err, out)
	}
	return nil
}

// target builds the archive for one platform, and for Linux also the Debian package.
func (r *release) target(system, processor string) error {
	dir := system + "-" + processor
	programs := []string{"cairn", "cairn-node"}
	if system == "windows" {
		programs = programs[:1]
	}
	for _, program := range programs {
		if err := r.build(system, processor, program, dir); err != nil {
			return err
		}
	}
	content := map[string]string{ // maps a path in the archive to its source
		".": filepath.Join(r.work, dir), "README.md": filepath.Join(r.source, "deploy", "packaging", "archive.md"),
		"docs": filepath.Join(r.work, "docs"), "LICENSE": filepath.Join(r.source, "LICENSE"),
	}
	for _, name := range append([]string{chart, noticesFile}, packed...) {
		content[name] = filepath.Join(r.work, name)
	}
	if system != "windows" {
		content["man"] = filepath.Join(r.work, "man")
		content["completions"] = filepath.Join(r.work, "completions")
	}
	if system == "linux" {
		for _, name := range []string{"cairn-node.service", "cairn-push@.service", "sysusers.conf", "tmpfiles.conf", "node.env", "needrestart.conf"} {
			content["systemd/"+name] = filepath.Join(r.source, "deploy", "packaging", "systemd", name)
		}
		if err := r.debian(processor, dir); err != nil {
			return err
		}
	}
	return r.archive(fmt.Sprintf("cairn-%s-%s", r.version, dir), system == "windows", content)
}

// sum writes the checksums of all files, in the format of sha256sum.
func (r *release) sum() error {
	files, err := filepath.Glob(filepath.Join(r.out, "*"))
	if err != nil {
		return err
	}
	slices.Sort(files)
	var lines strings.Builder
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		sum := sha256.New()
		_, err = io.Copy(sum, f)
		_ = f.Close() // it was only read
		if err != nil {
			return err
		}
		fmt.Fprintf(&lines, "%x  %s\n", sum.Sum(nil), filepath.Base(name))
	}
	fmt.Print(lines.String())
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(lines.String()), 0o644)
}
