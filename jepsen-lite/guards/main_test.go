package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFindGuards(t *testing.T) {
	const source = `package p

var hook = func(n int) {
	if n == 0 { return }
}

func (w *writer[T]) write(n int, err, closeErr error) error {
	if err != nil { return err }
	if closeErr != nil { return closeErr }
	if w.err != nil { return w.err }
	if n == 1 { n++ }
	if err != nil ||
		n == 2 { return err } else if n == 3 { return nil }
	switch {
	case n == 4, n == 5:
		return nil
	case n == 6:
		n++
	default:
		return nil
	}
	switch n {
	case 7:
		return nil
	}
	if any(func() bool { if n == 8 { return true }; return false }) { return nil }
	return nil
}
`
	guards, err := findGuards("p.go", []byte(source), 10)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, g := range guards {
		got = append(got, g.name())
	}
	want := []string{
		"var\tn == 0",
		"writer.write\tw.err != nil",
		"writer.write\terr != nil || n == 2",
		"writer.write\tn == 3",
		"writer.write\tn == 4",
		"writer.write\tn == 5",
		"writer.write\tany(func() bool { if n == 8 { return true }; return false })",
		"writer.write\tn == 8",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got the guards %q, want %q", got, want)
	}

	instrumented := string(instrument([]byte(source), guards))
	const nested = "if (any(func() bool { if (n == 8) && guardIsEnabled(17) { return true }; return false })) && guardIsEnabled(16) {"
	if !strings.Contains(instrumented, nested) || strings.Count(instrumented, "\n") != strings.Count(source, "\n") {
		t.Errorf("got the source\n%s\nwant the same number of lines, with %q", instrumented, nested)
	}
}

const examplePackage = `package example

func Abs(n int) int {
	if n < 0 {
		return -n
	}
	if n == 0 {
		return 0
	}
	if n == 99 {
		return 99
	}
	return n
}

func First(list []int) int {
	if len(list) == 0 {
		return 0
	}
	return list[0]
}

func Count(limit int) int {
	for n := 0; ; n++ {
		if n >= limit {
			return n
		}
	}
}
`

const exampleTests = `package example

import "testing"

func TestAbs(t *testing.T) {
	if Abs(-1) != 1 || Abs(0) != 0 {
		t.Fail()
	}
}

func TestZero(t *testing.T)  { Abs(0) }
func TestFirst(t *testing.T) { First(nil) }
func TestCount(t *testing.T) { Count(3) }
func TestBroken(t *testing.T) { t.Fail() }
`

func TestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module example\n")
	write("example.go", examplePackage)
	write("example_test.go", exampleTests)
	expect := func(want []string, args ...string) (report string) {
		t.Helper()
		var out bytes.Buffer
		if err := run(t.Context(), append(args, "."), &out, io.Discard); err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(strings.Lines(out.String())); !slices.Equal(got, want) {
			t.Errorf("with %q: got the report %q, want %q", args, got, want)
		}
		return out.String()
	}

	report := expect([]string{
		"noticed\texample.go:17\tFirst\tlen(list) == 0\tTestFirst\n", // a crash
		"noticed\texample.go:25\tCount\tn >= limit\tTestCount\n",     // an endless loop
		"noticed\texample.go:4\tAbs\tn < 0\tTestAbs\n",
		"unnoticed\texample.go:7\tAbs\tn == 0\t2 of 2 tests\n",
		"untaken\texample.go:10\tAbs\tn == 99\t0 of 0 tests\n",
	}, "-run", "Abs|Zero|First|Count")

	// The survivors are found again after their lines have moved.
	reportPath := filepath.Join(t.TempDir(), "report.tsv")
	write(reportPath, report)
	write("example.go", "\n"+examplePackage)
	expect([]string{
		"unnoticed\texample.go:8\tAbs\tn == 0\t1 of 2 tests\n",
		"untaken\texample.go:11\tAbs\tn == 99\t0 of 0 tests\n",
	}, "-run", "Abs|Zero", "-survivors", reportPath, "-budget", "1ns")

	if err := run(t.Context(), []string{"."}, io.Discard, io.Discard); !errors.Is(err, errFailsUnchanged) {
		t.Errorf("with a failing test: got %v, want %v", err, errFailsUnchanged)
	}
}
