package archive

import (
	"context"
	"fmt"
	"os/exec"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
)

// Account is a less privileged user who controls the AWS files that this process uses.
type Account struct {
	UID, GID int
	Env      []string // the complete environment of its programs
}

// account applies to the whole process, like the variables that name the AWS files. It is nil if those are the process's own.
var account atomic.Pointer[Account]

// UseAccount makes a process of root run the program and read the token file of a profile as another user. nil undoes that.
func UseAccount(a *Account) { account.Store(a) }

// readTokenAsAccount applies UseAccount to a profile's web_identity_token_file.
func readTokenAsAccount(o *stscreds.WebIdentityRoleOptions) {
	if file, ok := o.TokenRetriever.(stscreds.IdentityTokenFile); ok && account.Load() != nil {
		o.TokenRetriever = accountToken(file)
	}
}

// accountToken is the path of a token file. A child process reads it, because a goroutine cannot have a user of its own.
type accountToken string

// GetIdentityToken implements stscreds.IdentityTokenRetriever.
func (path accountToken) GetIdentityToken() ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), credentialsTime)
	defer cancel()
	command := exec.CommandContext(ctx, "cat", "--", string(path))
	confine(command)
	token, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("read %s as the service's user: %w", path, err)
	}
	return token, nil
}
