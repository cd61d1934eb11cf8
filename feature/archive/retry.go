package archive

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"cairn/internal/sleep"
)

const (
	// downloadTries is the maximum number of attempts per read request. The delay between attempts doubles.
	downloadTries = 6
	firstPause    = 50 * time.Millisecond
	// retryFor is the time after which no further attempt starts, because each request to an unresponsive store takes a
	// long time to fail.
	retryFor = 2 * idleTime
)

type retrying struct{ Store }

// Retrying wraps store to retry failed reads, such as interrupted downloads.
func Retrying(store Store) Store { return retrying{store} }

// retry retries request with exponential backoff, unless the error is a definitive response from the store.
func retry[T any](ctx context.Context, request func() (T, error)) (T, error) {
	begun := time.Now()
	for try := 1; ; try++ {
		result, err := request()
		if err == nil {
			return result, nil
		}

		answered := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrReplaced) || errors.Is(err, ErrCold)
		givesUp := errors.Is(err, errNotMounted) || try == downloadTries || time.Since(begun) > retryFor
		if answered || givesUp {
			return result, err
		}
		if sleep.For(ctx, firstPause<<(try-1)) != nil {
			return result, errors.Join(err, ctx.Err())
		}
	}
}

func (r retrying) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return retry(ctx, func() ([]byte, error) { return r.Store.Get(ctx, name, offset, size) })
}

func (r retrying) GetSame(ctx context.Context, f File, offset, size int64) ([]byte, error) {
	return retry(ctx, func() ([]byte, error) { return r.Store.GetSame(ctx, f, offset, size) })
}

func (r retrying) List(ctx context.Context, dir string) ([]File, error) {
	return retry(ctx, func() ([]File, error) { return r.Store.List(ctx, dir) })
}
