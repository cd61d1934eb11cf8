package server

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

func TestMaintenance(t *testing.T) {
	c := defaultConfig()
	c.Maintenance = true
	c.Dir = t.TempDir()
	c.output = &logOutput{to: io.Discard}
	for _, a := range c.addresses() {
		*a.bind = testnode.FreeAddress(t)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx, &c) }()
	eventually.True(t, "the liveness probe passes", func() bool {
		response, err := http.Get(c.HTTPURL() + "/healthz")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	if err := check(ctx, &c); err == nil || !strings.Contains(err.Error(), "maintenance") {
		t.Errorf("readiness = %v, want an error that names the maintenance mode", err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Errorf("shutdown = %v, want no error", err)
	}
	if files, err := os.ReadDir(c.Dir); err != nil || len(files) > 0 {
		t.Errorf("the data directory has %v (%v), want nothing", files, err)
	}
}
