package textfile

import (
	"errors"
	"os"
	"path/filepath"
)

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
