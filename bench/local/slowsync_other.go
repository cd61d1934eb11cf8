//go:build unix && !linux

package local

import (
	"errors"
	"time"
)

func slowSyncs(time.Duration) error { return errors.New("a slower fsync needs Linux") }
