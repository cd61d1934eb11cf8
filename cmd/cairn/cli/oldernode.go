package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/release"
)

// olderNodeError adds a hint to an error, which Report prints after the error's explanation.
type olderNodeError struct {
	err  error
	hint string
}

func (e *olderNodeError) Error() string { return e.err.Error() }
func (e *olderNodeError) Unwrap() error { return e.err }

// NoteOlderNode returns err, with a hint for Report if a node rejected the request as invalid and a live node runs an older
// release than this program. A node cannot distinguish a feature of a later release from a mistake. NoteOlderNode sends no
// request, because Connect has already received the members.
func (a *App) NoteOlderNode(err error) error {
	members := a.members.Load()
	own := releaseNumbers(a.Version)
	if members == nil || own == nil || !isRejectedAsInvalid(err) {
		return err
	}
	for _, m := range *members {
		theirs := releaseNumbers(m.Version)
		if m.Alive && theirs != nil && slices.Compare(theirs, own) < 0 {
			hint := fmt.Sprintf("node %s runs %s and this CLI is %s, so the command may need newer nodes", m.ID, m.Version, a.Version)
			return &olderNodeError{err: err, hint: hint}
		}
	}
	return err
}

// invalidCodes are the codes with which a node rejects a method, a field or a value that it does not know.
var invalidCodes = []string{client.CodeMethodNotAllowed, client.CodeInvalidRequest, client.CodeInvalidEvent, client.CodeBadDefinition}

// noRoute begins the detail with which earlier releases reject an unknown path. The code is the same as for a missing resource.
const noRoute = "there is no route "

func isRejectedAsInvalid(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return slices.Contains(invalidCodes, p.Code) || p.Code == client.CodeNotFound && strings.HasPrefix(p.Detail, noRoute)
	}
	return Is[*release.RejectedError](err)
}

// releaseNumbers returns the three numbers of a version such as 0.9.0 or 0.9.0+0a1b2c3d. It returns nil for any other
// version, such as the v0.0.0-test of a test build.
func releaseNumbers(version string) []int {
	version, _, _ = strings.Cut(strings.TrimPrefix(version, "v"), "+")
	var numbers []int
	for part := range strings.SplitSeq(version, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		numbers = append(numbers, n)
	}
	if len(numbers) != 3 {
		return nil
	}
	return numbers
}
