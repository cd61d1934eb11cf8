package snapshot

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A download gives up if all disk writes fail, even though each attempt receives bytes.
func TestDownload_DiskRefusesWrites(t *testing.T) {
	refused := errors.New("no space left on device")
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt {
			return refused
		}
		return nil
	}))
	content := make([]byte, 2*writeBuffer)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d := Download{
		FS: fs, Path: "file", Part: "file.part", Size: int64(len(content)),
		Open: func(_ context.Context, offset int64, attempt int) (io.ReadCloser, error) {
			if attempt == 10*downloadAttempts {
				t.Error("the download goes on and on")
				cancel()
			}
			return io.NopCloser(bytes.NewReader(content[offset:])), nil
		},
		Verify: func() error { return nil },
	}
	if err := d.Run(ctx, new(Progress)); !errors.Is(err, refused) {
		t.Errorf("got %v, want %v", err, refused)
	}
}
