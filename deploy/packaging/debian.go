package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
)

// debian builds the package that debian.yaml describes.
func (r *release) debian(processor, dir string) (err error) {
	variables := map[string]string{
		"VERSION": debianVersion(r.version, r.time), "ARCH": processor, "SOURCE": r.source, "WORK": r.work, "BUILT": filepath.Join(r.work, dir),
	}
	text, err := os.ReadFile(filepath.Join(r.source, "deploy", "packaging", "debian.yaml"))
	if err != nil {
		return err
	}

	expanded := os.Expand(string(text), func(name string) string { return variables[name] })
	config, err := nfpm.Parse(strings.NewReader(expanded))
	if err != nil {
		return err
	}

	info, err := config.Get("deb")
	if err != nil {
		return err
	}
	info.MTime = r.time
	for _, c := range info.Contents {
		c.FileInfo.MTime = r.time
	}

	info = nfpm.WithDefaults(info)
	f, err := os.Create(filepath.Join(r.out, deb.Default.ConventionalFileName(info)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return deb.Default.Package(info, f)
}

// debianVersion converts a version so that dpkg sorts later builds higher. Commits after v1.2.0 sort after it,
// v1.3.0-rc.1 sorts before v1.3.0, and builds without a release number sort before all others. Hashes have no order, so
// the commit time orders those builds, and also builds that share a number, such as 1.2.0+0a1b2c3.
func debianVersion(version string, committed time.Time) string {
	v := strings.TrimPrefix(version, "v")
	lacksReleaseNumber := v == "" || v[0] < '0' || v[0] > '9' || !strings.Contains(v, ".")
	if lacksReleaseNumber {
		v = "0.0~" + committed.Format("20060102150405") + "+" + v
	} else if number, commit, found := strings.Cut(v, "+"); found {
		v = number + "+" + committed.Format("20060102150405") + "+" + commit
	}
	number, rest, _ := strings.Cut(v, "-")
	isPrerelease := rest != "" && !strings.HasPrefix(rest, "dirty") && (rest[0] < '0' || rest[0] > '9')
	if isPrerelease {
		v = number + "~" + rest
	}
	return strings.ReplaceAll(v, "-", "+")
}
