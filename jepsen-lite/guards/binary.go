package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// A binary is the test binary of one package, with all of the package's guards instrumented.
// Its methods are safe for concurrent use.
type binary struct {
	path       string
	packageDir string // the working directory of the tests
	scratchDir string
	guards     []guard
}

// buildBinary compiles the tests of the package in packageDir. It writes only to scratchDir, because the compiler reads
// the instrumented files through an overlay.
func buildBinary(ctx context.Context, packageDir, scratchDir string) (*binary, error) {
	absoluteDir, err := filepath.Abs(packageDir)
	if err != nil {
		return nil, err
	}
	pkg, err := build.ImportDir(absoluteDir, 0)
	if err != nil {
		return nil, err
	}
	b := &binary{path: filepath.Join(scratchDir, "test"), packageDir: absoluteDir, scratchDir: scratchDir}
	sources := map[string][]byte{}
	for _, name := range pkg.GoFiles {
		source, err := os.ReadFile(filepath.Join(absoluteDir, name))
		if err != nil {
			return nil, err
		}
		guards, err := findGuards(filepath.Join(packageDir, name), source, len(b.guards))
		if err != nil {
			return nil, err
		}
		b.guards = append(b.guards, guards...)
		sources[name] = instrument(source, guards)
	}
	sources["guardisenabled.go"] = switchSource(pkg.Name, len(b.guards))

	overlay, err := b.writeOverlay(sources)
	if err != nil {
		return nil, err
	}
	compile := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", b.path)
	compile.Dir = absoluteDir
	if output, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile the tests: %w\n%s", err, output)
	}
	return b, nil
}

// writeOverlay stores the sources, and returns the path of the file that makes the compiler use them.
func (b *binary) writeOverlay(sources map[string][]byte) (string, error) {
	replacements := map[string]string{}
	for name, source := range sources {
		replacement := filepath.Join(b.scratchDir, name)
		if err := os.WriteFile(replacement, source, 0o600); err != nil {
			return "", err
		}
		replacements[filepath.Join(b.packageDir, name)] = replacement
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	path := filepath.Join(b.scratchDir, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o600)
}

// testNames returns the tests, fuzz targets and examples that match the pattern.
func (b *binary) testNames(ctx context.Context, pattern string) ([]string, error) {
	list := exec.CommandContext(ctx, b.path, "-test.list", pattern)
	list.Dir = b.packageDir
	output, err := list.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w\n%s", err, output)
	}
	var names []string
	for name := range strings.FieldsSeq(string(output)) {
		if !strings.HasPrefix(name, "Benchmark") {
			names = append(names, name)
		}
	}
	return names, nil
}

// A cost is what one run of a test uses, or may use.
type cost struct {
	elapsed time.Duration
	cpu     time.Duration
}

// An outcome describes one run of a test.
type outcome struct {
	cost
	passed bool
	output []byte
}

// memoryLimitKiB stops a test that allocates without end because its guard is disabled.
const memoryLimitKiB = 4 << 20

// runTest runs one test in a process of its own, with one more environment variable. A test that crashes or exceeds a
// limit has not passed. An error means that the result is unknown.
func (b *binary) runTest(ctx context.Context, name, variable string, limit cost) (result outcome, err error) {
	// A test that crashes does not remove its temporary files.
	tempDir, err := os.MkdirTemp(b.scratchDir, "")
	if err != nil {
		return outcome{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tempDir)) }()

	limited, cancel := context.WithTimeout(ctx, limit.elapsed)
	defer cancel()
	script := fmt.Sprintf(`ulimit -t %.0f; ulimit -d %d; exec "$@"`, limit.cpu.Seconds(), memoryLimitKiB)
	process := exec.CommandContext(limited, "sh", "-c", script, "sh", b.path, "-test.failfast", "-test.run", "^"+name+"$")
	process.Dir = b.packageDir
	// Property tests must repeat the cases that were recorded, and need neither shrink nor store a failure.
	process.Env = append(os.Environ(), variable, "TMPDIR="+tempDir,
		"RAPID_SEED=1", "RAPID_SHRINKTIME=0s", "RAPID_NOFAILFILE=true")
	process.WaitDelay = time.Second // a child of a killed test may keep the output open

	start := time.Now()
	output, err := process.CombinedOutput()
	if ctx.Err() != nil {
		return outcome{}, ctx.Err()
	}
	state := process.ProcessState
	if state == nil {
		return outcome{}, fmt.Errorf("start %s: %w", name, err)
	}
	used := cost{elapsed: time.Since(start), cpu: state.UserTime() + state.SystemTime()}
	return outcome{cost: used, passed: state.Success(), output: output}, nil
}

// A recording describes a test's run with all guards enabled.
type recording struct {
	cost
	name  string
	takes map[int]bool // the numbers of the guards whose conditions were true at least once
}

// record runs a test with all guards enabled. The test must pass, or it would appear to notice every guard.
func (b *binary) record(ctx context.Context, name string) (recording, error) {
	path := filepath.Join(b.scratchDir, name+".taken")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return recording{}, err
	}
	result, err := b.runTest(ctx, name, recordVariable+"="+path, cost{elapsed: 10 * time.Minute, cpu: 10 * time.Minute})
	if err != nil {
		return recording{}, err
	}
	if !result.passed {
		return recording{}, fmt.Errorf("%s %w:\n%s", name, errFailsUnchanged, result.output)
	}
	taken, err := os.ReadFile(path)
	if err != nil {
		return recording{}, err
	}
	test := recording{cost: result.cost, name: name, takes: map[int]bool{}}
	for field := range strings.FieldsSeq(string(taken)) {
		number, err := strconv.Atoi(field)
		if err != nil {
			return recording{}, fmt.Errorf("read the guards that %s takes: %w", name, err)
		}
		test.takes[number] = true
	}
	return test, nil
}

var errFailsUnchanged = errors.New("fails with all guards enabled")

// notices reports whether the test fails, crashes or hangs without the guard. The limit on CPU time ends an endless
// loop soon, and does not depend on the machine's load. The limit on elapsed time does, so it is far more generous.
func (b *binary) notices(ctx context.Context, test recording, g guard) (bool, error) {
	limit := cost{elapsed: 20*time.Second + 10*test.elapsed, cpu: 2*time.Second + 4*test.cpu}
	result, err := b.runTest(ctx, test.name, disableVariable+"="+strconv.Itoa(g.number), limit)
	return !result.passed, err
}
