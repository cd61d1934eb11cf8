package definitions

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"cairn/event"
)

// EditionFile is the file at a folder's root with which the folder opts in to an edition.
const EditionFile = "cairn.yaml"

// readEdition adds the settings of a folder's EditionFile to s, if there is one.
func (s *Set) readEdition(read Reader, dir string) error {
	file := filepath.Join(dir, EditionFile)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	documents, err := read(file)
	if err != nil {
		return err
	}
	var settings struct {
		Edition  int      `json:"edition"`
		Intended []string `json:"intended"`
	}
	valid := len(documents) == 1 && json.Unmarshal(documents[0], &settings, json.RejectUnknownMembers(true)) == nil
	if !valid || settings.Edition < event.Edition2027 {
		return fmt.Errorf("%s: must contain only the line 'edition: %d', and optionally a list of strings under 'intended'", file, event.Edition2027)
	}
	if settings.Edition > event.Edition2027 {
		return fmt.Errorf("%s: this program supports edition %d, but not %d; upgrade it", file, event.Edition2027, settings.Edition)
	}
	s.Edition = max(s.Edition, settings.Edition)
	s.Intended = append(s.Intended, settings.Intended...)
	return nil
}
