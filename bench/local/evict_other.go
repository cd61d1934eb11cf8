//go:build !linux

package local

import "errors"

func Evict(string) error { return errors.ErrUnsupported }
