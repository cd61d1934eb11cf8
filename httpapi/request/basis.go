package request

import (
	"errors"
	"strconv"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apischema"
)

// Validity checks a finished read at position at. read describes the selection, and its After is the oldest position
// that the client's state depends on. If the result has a basis, After advances past the rewrites that were checked.
func (x *Exchange) Validity(read *event.Condition, at uint64) (apischema.Validity, error) {
	reads := x.Node.Reads
	stale, checked, err := reads.Stale(x.Request.Context(), read, at)
	if err != nil || stale || reads.ClusterVersion() < event.ClusterVersionBasis || at == 0 {
		return apischema.Validity{Stale: stale}, err
	}
	read.After = checked
	return apischema.Validity{Basis: x.Basis(at)}, nil
}

// Basis returns the basis for a position of this log.
func (x *Exchange) Basis(position uint64) string {
	return strconv.FormatUint(position, 10) + "@" + x.Node.Reads.LogID()
}

// WithValidity adds the result of Validity to a not-found problem, because the absence of a stream or row is a state
// too. It returns other errors unchanged.
func (x *Exchange) WithValidity(err error, read *event.Condition, at uint64) error {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Code != api.CodeNotFound {
		return err
	}
	v, err := x.Validity(read, at)
	if err != nil {
		return err
	}
	p.Extra = AppendValidity(p.Extra, v)
	return p
}

// AppendValidity appends the JSON field of v, if it has one, preceded by a comma.
func AppendValidity(dst []byte, v apischema.Validity) []byte {
	switch {
	case v.Stale:
		return append(dst, `,"stale":true`...)
	case v.Basis != "":
		return AppendText(append(dst, `,"basis":`...), v.Basis)
	}
	return dst
}
