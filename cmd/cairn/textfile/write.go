package textfile

import (
	"errors"
	"os"
	"path/filepath"
)

// WritePublic writes a file, and creates its missing directories, so that all users can read them. The program's umask would
// make them private.
func WritePublic(file string, content []byte) error {
	if err := makePublicDir(filepath.Dir(file)); err != nil {
		return err
	}
	if err := os.WriteFile(file, content, 0o644); err != nil {
		return err
	}
	return os.Chmod(file, 0o644)
}

// CreatePublic creates a file and its missing directories with all the permissions that the umask allows. It fails if the
// file exists, and leaves no partial file behind.
func CreatePublic(file string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return err
	}
	created, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = created.Write(content)
	if err = errors.Join(err, created.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	return nil
}

// makePublicDir keeps the permissions of the directories that exist.
func makePublicDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makePublicDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// ReplacePrivate atomically writes a file with mode 0600.
func ReplacePrivate(file string, content []byte) error {
	made, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+"-*") // CreateTemp uses mode 0600
	if err != nil {
		return err
	}
	_, err = made.Write(content)
	if err = errors.Join(err, made.Sync(), made.Close()); err == nil {
		err = os.Rename(made.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(made.Name()))
	}
	return nil
}
