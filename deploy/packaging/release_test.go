package main

import (
	"bytes"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// output runs a command that has to succeed.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// A release build is reproducible. Its Debian package unpacks, its binaries run, and its unit passes systemd's validation
// and security analysis.
func TestRelease(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SKIPPED: it looks into a package of Linux")
	}
	var sums [2][]byte
	var r release
	for i := range sums {
		r = release{source: "../..", out: filepath.Join(t.TempDir(), "dist"), version: "v1.2.3", time: time.Unix(1700000000, 0).UTC()}
		if err := r.make([]string{"linux/" + runtime.GOARCH}); err != nil {
			t.Fatal(err)
		}
		var err error
		if sums[i], err = os.ReadFile(filepath.Join(r.out, "SHA256SUMS")); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(sums[0], sums[1]) || bytes.Count(sums[0], []byte("\n")) != 2 {
		t.Errorf("two builds differ, or lack a file:\n%s\n%s", sums[0], sums[1])
	}
	archive := output(t, "tar", "-tzf", filepath.Join(r.out, "cairn-v1.2.3-linux-"+runtime.GOARCH+".tar.gz"))
	for _, want := range []string{"/cairn\n", "/cairn-node\n", "/LICENSE\n", "/THIRD-PARTY-NOTICES\n", "/man/cairn-serve.1\n", "/completions/cairn.bash\n", "/systemd/cairn-node.service\n", "/docs/deploy.md\n", "/CHANGELOG.md\n", "/deploy/chart/templates/_helpers.tpl\n"} {
		if !strings.Contains(archive, want) {
			t.Errorf("the archive lacks %s", want)
		}
	}
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("SKIPPED: no dpkg-deb to unpack the package with")
	}
	root := t.TempDir()
	output(t, "dpkg-deb", "-x", filepath.Join(r.out, "cairn_1.2.3_"+runtime.GOARCH+".deb"), root)
	if out := output(t, filepath.Join(root, "usr/bin/cairn"), "serve", "-version"); !strings.HasPrefix(out, "cairn-node v1.2.3 ") {
		t.Errorf("its version is %s", out)
	}
	checkSettings(t, filepath.Join(r.out, "cairn_1.2.3_"+runtime.GOARCH+".deb"), root)
	output(t, "diff", "-r", filepath.Join(r.source, chart), filepath.Join(root, "usr/share/doc/cairn", chart))
	checkNotices(t, root)
	checkNeedrestart(t, filepath.Join(root, "etc/needrestart/conf.d/cairn.conf"))
	for _, dir := range []string{".", "docs", "deploy", "clients/python", "clients/typescript"} {
		checkLinks(t, filepath.Join(root, "usr/share/doc/cairn", dir))
	}
	checkUnit(t, root, "cairn-node.service", "cairn-node")
	checkUnit(t, root, "cairn-push@.service", "cairn")
}

// checkNotices checks that the package has a notice for each module that its programs record as linked.
func checkNotices(t *testing.T, root string) {
	notices, err := os.ReadFile(filepath.Join(root, "usr/share/doc/cairn", noticesFile))
	if err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"cairn", "cairn-node"} {
		info, err := buildinfo.ReadFile(filepath.Join(root, "usr/bin", program))
		if err != nil || len(info.Deps) == 0 {
			t.Fatalf("%s records no modules: %v", program, err)
		}
		for _, module := range info.Deps {
			if !bytes.Contains(notices, []byte(" "+module.Path+"@"+module.Version+": ")) {
				t.Errorf("%s links %s, for which the package has no notice", program, module.Path)
			}
		}
	}
}

// checkSettings checks that the package provides initial settings and preserves an operator's. node.env must not be a
// conffile, because dpkg would offer to replace it during an upgrade, which would disconnect the node.
func checkSettings(t *testing.T, file, root string) {
	if asked := output(t, "dpkg-deb", "-I", file, "conffiles"); strings.Contains(asked, "node.env") {
		t.Errorf("dpkg asks about %s", asked)
	}
	for _, tool := range []string{"systemd-sysusers", "systemd-tmpfiles"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("SKIPPED: no %s, which the package calls", tool)
		}
	}
	settings := filepath.Join(root, "etc/cairn/node.env")
	install := func() string {
		output(t, "env", "DPKG_ROOT="+root, "systemd/postinstall.sh", "configure")
		b, err := os.ReadFile(settings)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if first := install(); !strings.Contains(first, "#CAIRN_ID=") {
		t.Errorf("the settings are %s", first)
	}
	if info, err := os.Stat(settings); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the settings, which may have keys: %v, %v", info, err)
	}
	if err := os.WriteFile(settings, []byte("CAIRN_ID=node-1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if now := install(); now != "CAIRN_ID=node-1\n" {
		t.Errorf("an upgrade has changed the settings to %s", now)
	}
}

// checkNeedrestart evaluates the package's configuration for Debian's needrestart, and checks whether that tool would restart a
// node.
func checkNeedrestart(t *testing.T, file string) {
	if _, err := exec.LookPath("perl"); err != nil {
		t.Skip("SKIPPED: no perl, in which needrestart is written")
	}
	const ask = `our %nrconf = (override_rc => {qr(^dbus) => 0}); eval do { local(@ARGV, $/) = shift; <> }; die $@ if $@;
		for my $rc (@ARGV) { my ($re) = grep { $rc =~ /$_/ } keys %{$nrconf{override_rc}}; print defined $re ? $nrconf{override_rc}{$re} : 1 }`
	if got := output(t, "perl", "-e", ask, file, "cairn-node.service", "cairn-node@2.service", "cron.service"); got != "001" {
		t.Errorf("needrestart restarts %s of two nodes and cron", got)
	}
}

// checkLinks follows the links of the manual's pages to other files.
func checkLinks(t *testing.T, docs string) {
	pages, err := filepath.Glob(filepath.Join(docs, "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("the package has no manual: %v", err)
	}
	link := regexp.MustCompile(`\]\(([^):#]+)[^):]*\)`)
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, to := range link.FindAllSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(docs, string(to[1]))); err != nil {
				t.Errorf("%s: %v", filepath.Base(page), err)
			}
		}
	}
}

// checkUnit has systemd verify the unit that runs program in an unpacked package.
func checkUnit(t *testing.T, root, name, program string) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("SKIPPED: no systemd-analyze to check the unit with")
	}
	b, err := os.ReadFile(filepath.Join(root, "usr/lib/systemd/system", name))
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(t.TempDir(), strings.Replace(name, "@", "@one", 1))
	text := strings.ReplaceAll(string(b), "/usr/bin/"+program, filepath.Join(root, "usr/bin", program)) // the package is only unpacked, not installed
	if err := os.WriteFile(unit, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := output(t, "systemd-analyze", "verify", "--man=no", unit); strings.TrimSpace(out) != "" {
		t.Errorf("verify: %s", out)
	}
	output(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", "--no-pager", unit) // allows an exposure score of at most 2.0 out of 10
}
