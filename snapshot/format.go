package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
)

// Format of a snapshot stream, as written to a sink and returned by Store.Open. Integers are little-endian.
//
//	offset  0          8         10      12       16
//	        +----------+---------+-------+--------+----------+--------+--------+---
//	        | magic    | version | kind  | length | manifest | file 1 | file 2 | …
//	        | cairnsnp | u16     | u16   | u32    | length B | Size B | Size B |
//	        +----------+---------+-------+--------+----------+--------+--------+---
//
// The kinds are:
//   - 1, local: only the manifest, for a snapshot taken on this node.
//   - 2, full: the manifest, then the sealed segments, the prefix of the active segment and the state files, in
//     manifest order and with no trailing bytes.
//   - 3, prepared: only the manifest, for a snapshot whose files the receiver has already fetched.
//
// The manifest holds a hash of every file and is protected by its own hash.
const (
	streamMagic   = "cairnsnp"
	streamVersion = 1
	streamHead    = 16
)

type streamKind uint16

const (
	kindLocal    streamKind = 1
	kindFull     streamKind = 2
	kindPrepared streamKind = 3
)

// EncodeLocal returns the whole stream of a local snapshot, which Persist writes to its sink.
// StateFiles and Active.Hash must be empty: the sink adds them.
func EncodeLocal(m *Manifest) ([]byte, error) {
	if err := m.checkDraft(); err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	return appendStreamHead(nil, kindLocal, encodeManifest(m))
}

func appendStreamHead(dst []byte, kind streamKind, manifest []byte) ([]byte, error) {
	if len(manifest) > MaxManifest {
		return nil, fmt.Errorf("manifest of %d bytes is larger than %d", len(manifest), MaxManifest)
	}
	dst = append(dst, streamMagic...)
	dst = binary.LittleEndian.AppendUint16(dst, streamVersion)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(kind))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(manifest)))
	return append(dst, manifest...), nil
}

// decodeStreamHead decodes the fixed-size header of a snapshot stream.
func decodeStreamHead(b []byte) (kind streamKind, length int, err error) {
	corrupt := func(format string, args ...any) (streamKind, int, error) {
		return 0, 0, &CorruptError{"snapshot stream", fmt.Sprintf(format, args...)}
	}
	if !bytes.HasPrefix(b, []byte(streamMagic)) {
		return corrupt("it does not begin with %q", streamMagic)
	}
	if v := binary.LittleEndian.Uint16(b[8:]); v != streamVersion {
		return corrupt("its version %d is unknown to this binary, which knows %d", v, streamVersion)
	}
	kind = streamKind(binary.LittleEndian.Uint16(b[10:]))
	if kind < kindLocal || kind > kindPrepared {
		return corrupt("its kind %d is unknown", kind)
	}
	n := binary.LittleEndian.Uint32(b[12:])
	if n == 0 || n > MaxManifest {
		return corrupt("its manifest has %d bytes, at most %d are allowed", n, MaxManifest)
	}
	return kind, int(n), nil
}

// readHead reads the kind and the encoded manifest from the start of a snapshot stream.
func readHead(r io.Reader) (kind streamKind, manifest []byte, err error) {
	head := make([]byte, streamHead)
	if _, err := io.ReadFull(r, head); err != nil {
		return 0, nil, fmt.Errorf("read snapshot: %w", err)
	}
	kind, length, err := decodeStreamHead(head)
	if err != nil {
		return 0, nil, err
	}
	manifest, err = io.ReadAll(io.LimitReader(r, int64(length))) // grow the buffer as data arrives, so that a corrupt length cannot cause a huge allocation
	if err == nil && len(manifest) < length {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, nil, fmt.Errorf("read manifest: %w", err)
	}
	return kind, manifest, nil
}

// ReadHead reads the encoded manifest of a snapshot stream. It also returns a reader that replays the whole stream from
// its start.
func ReadHead(r io.Reader) (manifest []byte, whole io.Reader, err error) {
	kind, manifest, err := readHead(r)
	if err != nil {
		return nil, nil, err
	}
	head, err := appendStreamHead(nil, kind, manifest)
	return manifest, io.MultiReader(bytes.NewReader(head), r), err
}

// ReadManifest reads the manifest from a full snapshot stream. The state machine's Restore needs nothing else, because
// the files are already in the directory named by Manifest.Image.
func ReadManifest(r io.Reader) (*Manifest, error) {
	kind, b, err := readHead(r)
	if err != nil {
		return nil, err
	}
	if kind != kindFull {
		return nil, &CorruptError{"snapshot stream", "it holds a manifest without its files"}
	}
	return decodeFullManifest(b)
}

// encodeManifest encodes a manifest with a format line and a checksum. The encoding is deterministic.
func encodeManifest(m *Manifest) []byte {
	c := *m
	if c.Segments == nil {
		c.Segments = []Segment{}
	}
	if c.StateFiles == nil {
		c.StateFiles = []File{}
	}
	return encodeEnvelope("manifest", manifestFormat, &c)
}

// decodeManifest decodes a manifest and accepts only the canonical encoding. It does not validate the fields.
func decodeManifest(b []byte) (*Manifest, error) {
	m := new(Manifest)
	if err := decodeEnvelope(b, "manifest", manifestFormat, m); err != nil {
		return nil, err
	}
	if !bytes.Equal(encodeManifest(m), b) {
		return nil, &CorruptError{"manifest", "it is not canonically encoded"}
	}
	return m, nil
}

// decodeFullManifest is like decodeManifest but also checks that the manifest is complete and valid.
func decodeFullManifest(b []byte) (*Manifest, error) {
	m, err := decodeManifest(b)
	if err != nil {
		return nil, err
	}
	if err := m.Check(); err != nil {
		return nil, &CorruptError{"manifest", err.Error()}
	}
	return m, nil
}

// MANIFEST and META share a three-line envelope format:
//
//	cairn-<what> <format>
//	<JSON>
//	sha256 <64 hex digits>
//
// The hash covers the first two lines.
const envelopeTail = len("sha256 \n") + 2*sha256.Size

func encodeEnvelope(what string, format int, body any) []byte {
	js, err := json.Marshal(body)
	if err != nil {
		panic(fmt.Sprintf("snapshot: encode %s: %v", what, err)) // unreachable: body is a plain struct of strings and numbers
	}
	b := fmt.Appendf(nil, "cairn-%s %d\n%s\n", what, format, js)
	sum := sha256.Sum256(b)
	return fmt.Appendf(b, "sha256 %x\n", sum)
}

// decodeEnvelope verifies the checksum and then the format line, and decodes the JSON into body.
func decodeEnvelope(b []byte, what string, format int, body any) error {
	corrupt := func(reason string) error { return &CorruptError{what, reason} }
	if len(b) <= envelopeTail {
		return corrupt("it is too short")
	}
	covered, tail := b[:len(b)-envelopeTail], b[len(b)-envelopeTail:]
	sum := sha256.Sum256(covered)
	if string(tail) != "sha256 "+hex.EncodeToString(sum[:])+"\n" {
		return corrupt("its hash is wrong")
	}
	first, js, ok := bytes.Cut(covered, []byte("\n"))
	number, isWhat := bytes.CutPrefix(first, []byte("cairn-"+what+" "))
	got, err := strconv.Atoi(string(number))
	if !ok || !isWhat || err != nil {
		return corrupt("its header line is invalid")
	}
	if got != format {
		return corrupt(fmt.Sprintf("its format %d is unknown to this binary, which knows %d", got, format))
	}
	dec := json.NewDecoder(bytes.NewReader(js))
	dec.DisallowUnknownFields()
	if err := dec.Decode(body); err != nil {
		return corrupt(err.Error())
	}
	if rest := js[dec.InputOffset():]; string(rest) != "\n" {
		return corrupt("it has trailing data after the JSON")
	}
	return nil
}
