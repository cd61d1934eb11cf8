//go:build !linux

package measure

import "errors"

func Evict(string) error { return errors.ErrUnsupported }
