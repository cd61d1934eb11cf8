package s3server

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend/meta"
	"github.com/versity/versitygw/backend/posix"
	"github.com/versity/versitygw/embedgw"
)

// Start starts an S3 server that stores its data under the absolute path files. The server changes the working
// directory and runs until the process exits, so a process can start only one. Its access key is "test" and its secret
// key is "test-secret".
func Start(files, address string) (accounts auth.IAMService, err error) {
	for _, name := range []string{"data", "versions", "meta", "accounts"} {
		if err := os.MkdirAll(filepath.Join(files, name), 0o700); err != nil {
			return nil, err
		}
	}
	side, err := meta.NewSideCar(filepath.Join(files, "meta"))
	if err != nil {
		return nil, err
	}
	backend, err := posix.New(filepath.Join(files, "data"), side, posix.PosixOpts{
		VersioningDir: filepath.Join(files, "versions"), SideCarDir: filepath.Join(files, "meta"), ForceNoTmpFile: true, Concurrency: 64,
	})
	if err != nil {
		return nil, err
	}
	if accounts, err = auth.NewInternal(auth.Account{Access: "test", Secret: "test-secret", Role: auth.RoleAdmin}, filepath.Join(files, "accounts")); err != nil {
		return nil, err
	}
	ended := make(chan error, 1)
	go func() {
		ended <- embedgw.RunVersityGW(context.Background(), backend, &embedgw.Config{
			RootUserAccess: "test", RootUserSecret: "test-secret", Region: "us-east-1", Ports: []string{address},
			IAMService: accounts, MaxConnections: 256, MaxRequests: 128, MultipartMaxParts: 10000, Quiet: true, KeepAlive: true, HealthPath: "/healthz",
		})
	}()
	for range 200 {
		select {
		case err := <-ended:
			return nil, fmt.Errorf("the server exited: %w", err)
		case <-time.After(50 * time.Millisecond):
		}
		if resp, err := http.Get("http://" + address + "/healthz"); err == nil {
			return accounts, resp.Body.Close()
		}
	}
	return nil, fmt.Errorf("the server does not answer")
}
