package cli

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"

	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/textfile"
	"cairn/internal/yamljson"
)

// ReadDocuments returns the documents of a file as JSON.
func (a *App) ReadDocuments(file string) ([][]byte, error) {
	b, err := a.ReadFile(file)
	if err != nil {
		return nil, err
	}
	documents, err := SplitDocuments(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", InputName(file), err)
	}
	return documents, nil
}

// jsonStart matches the start of a JSON object, but not that of a YAML flow mapping with an unquoted key.
var jsonStart = regexp.MustCompile(`^\s*\{\s*("|\}|/|$)`)

// SplitDocuments splits b, a sequence of JSON objects or of YAML documents, into JSON documents. Input that begins like
// JSON must be JSON, because YAML would accept a typing error such as {"paused": flase} as a string.
func SplitDocuments(b []byte) ([][]byte, error) {
	if jsonStart.Match(b) {
		return splitJSON(b)
	}
	return yamljson.Split(b, math.MaxInt)
}

func splitJSON(b []byte) ([][]byte, error) {
	var documents [][]byte
	dec := jsontext.NewDecoder(bytes.NewReader(b))
	for {
		v, err := dec.ReadValue()
		var syntax *jsontext.SyntacticError
		switch {
		case errors.Is(err, io.EOF):
			return documents, nil
		case errors.As(err, &syntax):
			end := min(int(syntax.ByteOffset), len(bytes.TrimRight(b, " \t\r\n")))
			return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(b[:end], []byte("\n")), textfile.SyntaxFault(syntax))
		case err != nil:
			return nil, err
		}
		documents = append(documents, v.Clone())
	}
}

// ReadDefinitions returns the documents of a file, each of which must have a name.
func (a *App) ReadDefinitions(file string) ([]definitions.Document, error) {
	documents, err := a.ReadDocuments(file)
	if err != nil {
		return nil, err
	}
	return definitions.Named(InputName(file), documents)
}
