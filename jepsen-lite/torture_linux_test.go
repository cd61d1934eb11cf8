package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// roundStubs replaces the commands of scripts/torture.sh. Each round takes ten minutes on the shell's clock, and
// exits with the next status in STATUSES.
const roundStubs = `
statuses=($STATUSES)
go() { :; }
make() {
  local status=${statuses[0]}
  statuses=("${statuses[@]:1}")
  SECONDS=$((SECONDS + 600))
  return "$status"
}
`

func TestTorture_Verdict(t *testing.T) {
	script, err := os.ReadFile("../scripts/torture.sh")
	if err != nil {
		t.Fatalf("reading the script: %v", err)
	}

	for _, tt := range []struct {
		name     string
		minutes  string
		statuses string
		rounds   string
		summary  string
		exit     int
	}{
		{"every round runs although the time is up", "1", "0 0", "sim models", "2 valid, 0 unclear, 0 failed", 0},
		{"rounds repeat until the time is up", "25", "0 0 0", "sim models sim", "3 valid, 0 unclear, 0 failed", 0},
		{"a failed round is not attempted again", "1", "1 0", "sim models", "1 valid, 0 unclear, 1 failed", 1},
		{"an unclear round is attempted again", "1", "0 4 4 0", "sim models models models", "2 valid, 2 unclear, 0 failed", 0},
		{"a repetition gets its attempts too", "25", "0 0 4 0", "sim models sim sim", "3 valid, 1 unclear, 0 failed", 0},
		{"three unclear attempts fail the run", "1", "4 4 4 0", "sim sim sim models", "three attempts: ROUNDS='sim'", 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			// The script writes its reports beside its own directory, so the test runs a copy.
			scripts := filepath.Join(t.TempDir(), "scripts")
			if err := os.Mkdir(scripts, 0o700); err != nil {
				t.Fatalf("creating the script's directory: %v", err)
			}
			for name, content := range map[string][]byte{"torture.sh": script, "stubs.bash": []byte(roundStubs)} {
				if err := os.WriteFile(filepath.Join(scripts, name), content, 0o600); err != nil {
					t.Fatalf("writing %s: %v", name, err)
				}
			}

			cmd := exec.CommandContext(t.Context(), "bash", filepath.Join(scripts, "torture.sh"), tt.minutes, "HEAD", "sim", "models")
			cmd.Env = append(os.Environ(), "BASH_ENV="+filepath.Join(scripts, "stubs.bash"), "STATUSES="+tt.statuses)
			output, err := cmd.CombinedOutput()
			if got := cmd.ProcessState.ExitCode(); got != tt.exit {
				t.Errorf("exit status is %d (%v), want %d:\n%s", got, err, tt.exit, output)
			}
			if got := roundsIn(string(output)); got != tt.rounds {
				t.Errorf("the rounds are %q, want %q:\n%s", got, tt.rounds, output)
			}
			if !strings.Contains(string(output), tt.summary) {
				t.Errorf("want the summary %q, got:\n%s", tt.summary, output)
			}
		})
	}
}

// roundsIn returns the names of the rounds that the script's output reports, separated by spaces.
func roundsIn(output string) string {
	var rounds []string
	for line := range strings.Lines(output) {
		if round, _, isRound := strings.Cut(line, " seed "); isRound {
			rounds = append(rounds, strings.TrimSpace(round))
		}
	}
	return strings.Join(rounds, " ")
}
