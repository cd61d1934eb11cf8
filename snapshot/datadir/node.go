package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"regexp"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// node.json is a JSON object with one canonical encoding:
//
//	{
//	  "format": 1,
//	  "node_id": "node-5f3a01bc",
//	  "log_id": "",
//	  "min_version": 1,
//	  "sum": "crc32c 9d2e41f0"
//	}
//
// In every format, including future ones, format is a number, and sum is the last member and covers all bytes before
// the opening quote of its name. This lets a binary distinguish a newer format from corruption.
const (
	nodeFile   = "node.json"
	nodeFormat = 1
	maxNode    = 64 << 10
	sumLabel   = `"sum": "crc32c `
)

// node is the contents of node.json.
type node struct {
	Format     uint32 `json:"format"`
	NodeID     string `json:"node_id"` // the Raft server ID; see package nodeid
	LogID      string `json:"log_id"`  // "" until the node has a log
	MinVersion uint32 `json:"min_version"`
}

// logForm matches the characters of a valid log ID. The length is checked separately, because compiling a counted
// repetition would slow down every process start.
var logForm = regexp.MustCompile(`^[!-~]+$`)

const maxLogID = 128

func validLogID(id string) bool { return len(id) <= maxLogID && logForm.MatchString(id) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encodeNode(n node) []byte {
	js, err := json.MarshalIndent(n, "", "  ")
	if err != nil {
		panic(fmt.Sprintf("datadir: encode %s: %v", nodeFile, err)) // unreachable: n is a plain struct of strings and numbers
	}
	b := append(bytes.TrimSuffix(js, []byte("\n}")), ",\n  "...)
	return fmt.Appendf(b, "%s%08x\"\n}\n", sumLabel, crc32.Checksum(b, castagnoli))
}

// errFormat reports an intact node.json with an unsupported format number.
type errFormat uint32

func (e errFormat) Error() string { return fmt.Sprintf("format %d", uint32(e)) }

// decodeNode decodes node.json and accepts only the canonical encoding.
func decodeNode(b []byte) (node, error) {
	i := bytes.LastIndex(b, []byte(sumLabel))
	if i < 0 {
		return node{}, errors.New("it has no checksum")
	}
	if want := fmt.Sprintf("%s%08x\"\n}\n", sumLabel, crc32.Checksum(b[:i], castagnoli)); string(b[i:]) != want {
		return node{}, errors.New("its checksum is wrong")
	}
	var n node
	if err := json.Unmarshal(b, &n); err != nil {
		return node{}, err
	}
	if n.Format != nodeFormat {
		return node{}, errFormat(n.Format)
	}
	if !bytes.Equal(encodeNode(n), b) {
		return node{}, errors.New("it is not canonically encoded")
	}
	return n, nil
}

// readNode reads and checks node.json.
func readNode(fs vfs.FS, dir string, version uint32) (node, error) {
	path := fs.PathJoin(dir, nodeFile)
	b, err := readFile(fs, path, maxNode)
	if errors.Is(err, os.ErrNotExist) {
		return node{}, &MissingPartError{dir, nodeFile}
	}
	if err != nil {
		return node{}, err
	}
	n, err := decodeNode(b)
	var format errFormat
	switch {
	case errors.As(err, &format):
		return node{}, &VersionError{Dir: dir, What: "format", Needs: uint32(format), Knows: nodeFormat}
	case err != nil:
		return node{}, &DamageError{path, err.Error()}
	case n.MinVersion > version:
		return node{}, &VersionError{Dir: dir, What: "cluster version", Needs: n.MinVersion, Knows: version}
	}
	return n, nil
}
