//go:build !linux

package main

import (
	"context"
	"errors"
	"io"
)

func experiment(context.Context, *settings, io.Writer) error {
	return errors.New("running a cluster requires Linux namespaces; -check works on any system")
}
