package main

import (
	"os/exec"
	"testing"
	"time"
)

// A later build must have a higher Debian version, because apt refuses to downgrade a package.
func TestDebianVersion(t *testing.T) {
	_, err := exec.LookPath("dpkg")
	comparable := err == nil
	before := ""
	for _, tt := range []struct {
		version string
		day     int
		want    string
	}{
		{"f00d123", 1, "0.0~20260101000000+f00d123"},
		{"0a1b2c3", 2, "0.0~20260102000000+0a1b2c3"},
		{"0a1b2c3-dirty", 2, "0.0~20260102000000+0a1b2c3+dirty"},
		{"0.5.0+f00d123", 2, "0.5.0+20260102000000+f00d123"},
		{"0.5.0+0a1b2c3-dirty", 3, "0.5.0+20260103000000+0a1b2c3+dirty"},
		{"v1.2.0-rc.1", 3, "1.2.0~rc.1"},
		{"v1.2.0-rc.1-5-g0a1b2c3", 4, "1.2.0~rc.1+5+g0a1b2c3"},
		{"v1.2.0", 5, "1.2.0"},
		{"v1.2.0-4-gf00d123", 6, "1.2.0+4+gf00d123"},
		{"v1.2.0-12-g0a1b2c3", 7, "1.2.0+12+g0a1b2c3"},
		{"v1.2.1", 8, "1.2.1"},
		{"v1.2.1-dirty", 8, "1.2.1+dirty"},
	} {
		got := debianVersion(tt.version, time.Date(2026, 1, tt.day, 0, 0, 0, 0, time.UTC))
		if got != tt.want {
			t.Errorf("debianVersion(%q) = %q, want %q", tt.version, got, tt.want)
		}
		if before != "" && comparable {
			if err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", before, "lt", got).Run(); err != nil {
				t.Errorf("dpkg doesn't find %s lower than %s: %v", before, got, err)
			}
		}
		before = got
	}
}
