package definitions

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"

	"cairn/event"
)

// EditionFile is the file at a folder's root with which the folder opts in to an edition.
const EditionFile = "cairn.yaml"

// readEdition returns the edition of a folder, or 0 if the folder has no EditionFile.
func readEdition(read Reader, dir string) (int, error) {
	file := filepath.Join(dir, EditionFile)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	documents, err := read(file)
	if err != nil {
		return 0, err
	}
	var settings struct {
		Edition int `json:"edition"`
	}
	valid := len(documents) == 1 && json.Unmarshal(documents[0], &settings, json.RejectUnknownMembers(true)) == nil
	if !valid || settings.Edition < event.Edition2027 {
		return 0, fmt.Errorf("%s: must contain only the line 'edition: %d'", file, event.Edition2027)
	}
	if settings.Edition > event.Edition2027 {
		return 0, fmt.Errorf("%s: this program supports edition %d, but not %d; upgrade it", file, event.Edition2027, settings.Edition)
	}
	return settings.Edition, nil
}
