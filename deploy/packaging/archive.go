package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// archive writes a tar or zip archive with one top-level directory, which contains the files in name order.
func (r *release) archive(name string, zipped bool, content map[string]string) (err error) {
	files := map[string]string{}
	for in, from := range content {
		err := filepath.WalkDir(from, func(file string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			below, err := filepath.Rel(from, file)
			files[path.Join(name, in, filepath.ToSlash(below))] = file
			return err
		})
		if err != nil {
			return err
		}
	}
	suffix, begin := ".tar.gz", r.newTar
	if zipped {
		suffix, begin = ".zip", r.newZip
	}
	f, err := os.Create(filepath.Join(r.out, name+suffix))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	add, end := begin(f)
	for _, in := range slices.Sorted(maps.Keys(files)) {
		if err := copyInto(add, in, files[in]); err != nil {
			return err
		}
	}
	return end()
}

// adder starts a file in an archive. Its header does not depend on the user or the umask of the build.
type adder func(name string, mode fs.FileMode, size int64) (io.Writer, error)

func copyInto(add adder, name, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	mode := fs.FileMode(0o644)
	if st.Mode()&0o100 != 0 {
		mode = 0o755
	}
	w, err := add(name, mode, st.Size())
	if err == nil {
		_, err = io.Copy(w, f)
	}
	return err
}

func (r *release) newTar(to io.Writer) (adder, func() error) {
	packed := gzip.NewWriter(to)
	t := tar.NewWriter(packed)
	return func(name string, mode fs.FileMode, size int64) (io.Writer, error) {
		return t, t.WriteHeader(&tar.Header{Name: name, Mode: int64(mode), Size: size, ModTime: r.time, Format: tar.FormatUSTAR})
	}, func() error { return errors.Join(t.Close(), packed.Close()) }
}

func (r *release) newZip(to io.Writer) (adder, func() error) {
	z := zip.NewWriter(to)
	return func(name string, mode fs.FileMode, _ int64) (io.Writer, error) {
		h := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: r.time}
		h.SetMode(mode)
		return z.CreateHeader(h)
	}, z.Close
}
