package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

// packed lists the files outside docs/ that are shipped too, so that the manual can link to them.
var packed = []string{"deploy/README.md", "deploy/monitoring/alerts.yaml", "deploy/monitoring/dashboard.json", "deploy/kubernetes.yaml", "deploy/push.yaml",
	"deploy/kubernetes-values.yaml", "deploy/haproxy.cfg", "deploy/nginx.conf", "CHANGELOG.md", "SECURITY.md", "clients/python/README.md", "clients/typescript/README.md"}

// chart is the directory of the Helm chart, which is shipped unchanged.
const chart = "deploy/chart"

var relativeLink = regexp.MustCompile(`\[([^\]]+)\]\(([\w./-]+)(?:#[^)]*)?\)`)

// manual copies docs/, the chart and the packed files to the work directory. Links to files that only the repository has become plain text.
func (r *release) manual() error {
	names, err := fs.Glob(os.DirFS(r.source), "docs/*")
	if err != nil {
		return err
	}
	names = append(names, packed...)
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(r.source, name))
		if err != nil {
			return err
		}
		text = relativeLink.ReplaceAllFunc(text, func(link []byte) []byte {
			parts := relativeLink.FindSubmatch(link)
			target := path.Join(path.Dir(name), string(parts[2]))
			// Code such as Decode[T](e) looks like a link, but names no file.
			if _, err := os.Stat(filepath.Join(r.source, target)); err != nil || slices.Contains(names, target) || path.Dir(target) == chart {
				return link
			}
			return parts[1]
		})
		to := filepath.Join(r.work, name)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(to, text, 0o644); err != nil {
			return err
		}
	}
	return os.CopyFS(filepath.Join(r.work, chart), os.DirFS(filepath.Join(r.source, chart)))
}
