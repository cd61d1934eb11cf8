package backup

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"cairn/feature/archive"
	eventlog "cairn/log"
)

// WriteTar writes the backup in dir as a tar file. The manifest comes last, so that a truncated file never unpacks to
// something that looks like a complete backup.
func WriteTar(w io.Writer, dir string) error {
	manifest, err := Read(eventlog.Disk, dir)
	if err != nil {
		return err
	}
	out := tar.NewWriter(w)
	for _, segment := range manifest.Segments {
		if err := addToTar(out, dir, path.Join(logName, segment.Name)); err != nil {
			return err
		}
	}
	err = addToTar(out, dir, archive.HeadFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) { // the backup of a stopped node has no signed tree head
		return err
	}
	if err := addToTar(out, dir, manifestName); err != nil {
		return err
	}
	return out.Close()
}

func addToTar(out *tar.Writer, dir, name string) error {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: info.Size(), ModTime: info.ModTime()}); err != nil {
		return err
	}
	_, err = io.Copy(out, f)
	return err
}

// ReadTar unpacks a tar file of a backup's directory into the empty directory dir. It writes nothing outside dir, and
// does not sync the files. It returns ErrNone if the manifest is missing. Restore verifies the segments.
func ReadTar(r io.Reader, dir string) error {
	in := tar.NewReader(r)
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if header.Typeflag == tar.TypeDir {
			continue
		}
		if header.Typeflag != tar.TypeReg || !filepath.IsLocal(header.Name) {
			return fmt.Errorf("%q is not a file of a backup", header.Name)
		}
		if err := unpackFile(in, filepath.Join(dir, header.Name)); err != nil {
			return fmt.Errorf("unpack %q: %w", header.Name, err)
		}
	}
	_, err := os.Stat(filepath.Join(dir, manifestName))
	if errors.Is(err, os.ErrNotExist) {
		return ErrNone
	}
	return err
}

func unpackFile(r io.Reader, file string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}
