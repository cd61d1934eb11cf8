package textfile

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// SyntaxFault describes a JSON syntax error without its byte offset, because callers report the line instead.
func SyntaxFault(err *jsontext.SyntacticError) error {
	switch {
	case errors.Is(err, jsontext.ErrDuplicateName):
		return fmt.Errorf("an object has the name %q twice", err.JSONPointer.LastToken())
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("it is not valid JSON: it ends before all brackets and quotes are closed")
	}
	return fmt.Errorf("it is not valid JSON: %w", err.Err)
}
