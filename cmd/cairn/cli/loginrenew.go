package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/cmd/cairn/words"
	"cairn/feature/signin"
)

// SavedLogin is what a context needs to renew its token.
type SavedLogin struct {
	Provider api.SignInProvider `json:"provider"`
	Refresh  string             `json:"refresh_token,omitzero"`
	Renew    time.Time          `json:"renew"` // when to renew the token, on this machine's clock
}

// SetSession stores a session's tokens and renewal time in the context.
func (c *SavedContext) SetSession(p api.SignInProvider, s api.Session) {
	c.Token = s.Token
	c.TokenFile = ""
	renewAt := wallClock().Add(time.Duration(s.RenewAfter) * time.Second)
	c.Login = &SavedLogin{Provider: p, Refresh: s.Refresh, Renew: renewAt}
}

// wallClock returns the current time without its monotonic reading. The monotonic clock stops while the machine sleeps,
// whereas a JWT expires regardless.
func wallClock() time.Time { return time.Now().Round(0) }

// renewPause is how long a command keeps using its old token before retrying an unresponsive provider.
const renewPause = 30 * time.Second

var errSignedOut = errors.New("you have since signed out")

// login renews a context's token when it is due. It is safe for concurrent use.
type login struct {
	context  string
	warnings io.Writer

	mu     sync.Mutex
	saved  SavedContext
	paused time.Time // no renewal is attempted before this time
}

// token returns the current token, renewing it first if it is due. If the provider fails, token warns and returns the
// old one, because only a node can determine whether it has expired.
func (l *login) token() (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !isDue(&l.saved) || time.Now().Before(l.paused) {
		return l.saved.Token, nil
	}

	var renewErr error
	var spent bool // the refresh token in the file may have been consumed
	err := ChangeContexts(func(known *Contexts) error {
		saved := known.Contexts[l.context] // reread the context, because another command may have renewed the token
		if saved.Login == nil || saved.Login.Provider.Issuer != l.saved.Login.Provider.Issuer {
			return errSignedOut
		}
		if isDue(&saved) {
			if err := known.write(); err != nil { // check that a new refresh token can be saved before consuming the old one
				return err
			}
			// The renewal must not be cancelled, because it may invalidate the old refresh token.
			spent = true
			var session api.Session
			session, renewErr = signin.Flow(saved.Login.Provider).Renew(context.Background(), saved.Login.Refresh)
			if renewErr == nil {
				saved.SetSession(saved.Login.Provider, session)
			} else if isRefused(renewErr) {
				saved.Login.Refresh = "" // it may have been consumed, and providers treat reuse as theft
			}
		}
		known.Contexts[l.context] = saved
		l.saved = saved
		return nil
	})

	renewErr = cmp.Or(err, renewErr)
	switch {
	case errors.Is(err, errSignedOut), err != nil && spent:
		return "", fmt.Errorf("renew your sign-in: %w; sign in again with 'cairn login --context %s'", err, l.context)
	case isRefused(renewErr):
		fmt.Fprintf(l.warnings, "cairn: can't renew your sign-in: %s; when it expires, sign in again with 'cairn login --context %s'\n", words.Printable(renewErr.Error()), l.context)
	case renewErr != nil:
		fmt.Fprintf(l.warnings, "cairn: can't renew your sign-in now: %s\n", words.Printable(renewErr.Error()))
		l.paused = wallClock().Add(renewPause)
	}
	return l.saved.Token, nil
}

func isRefused(err error) bool { return errors.As(err, new(*signin.RefusedError)) }

func isDue(c *SavedContext) bool { return c.Login.Refresh != "" && !time.Now().Before(c.Login.Renew) }
