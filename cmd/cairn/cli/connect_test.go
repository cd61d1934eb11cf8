package cli

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestMayRespond_AfterDial(t *testing.T) {
	for cause, want := range map[error]bool{os.ErrDeadlineExceeded: true, syscall.ECONNREFUSED: false} {
		if got := mayRespond(errors.Join(&net.OpError{Op: "dial", Err: cause})); got != want {
			t.Errorf("retry after %q = %t, want %t", cause, got, want)
		}
	}
}
