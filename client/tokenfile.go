package client

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// rewriteTime is how long to wait for a missing or empty token file once the cached JWT has expired.
const rewriteTime = 5 * time.Second

// TokenFile returns a Config.TokenSource that reads a file that another process keeps up to date, such as a Kubernetes
// service account token. A successful read is cached for one second. While the file is missing or empty, the last token
// is used; if that is an expired JWT, the source waits up to five seconds for the file and then fails.
func TokenFile(path string) func() (string, error) {
	var mu sync.Mutex
	var token string
	var readAt time.Time   // time of the last successful read; zero if the last read failed
	var deadline time.Time // when to stop waiting for the file; zero if no wait has started since the last successful read
	return func() (string, error) {
		mu.Lock()
		defer mu.Unlock()
		if token != "" && time.Since(readAt) < time.Second {
			return token, nil
		}

		found, err := readToken(path)
		if err != nil && hasExpired(token) && deadline.IsZero() {
			deadline = time.Now().Add(rewriteTime)
		}
		for err != nil && time.Now().Before(deadline) {
			time.Sleep(100 * time.Millisecond)
			found, err = readToken(path)
		}
		readAt = time.Time{}
		switch {
		case err == nil:
			token = found
			readAt = time.Now()
			deadline = time.Time{}
		case token == "" || hasExpired(token):
			return "", err
		}
		return token, nil
	}
}

func readToken(path string) (string, error) {
	b, err := os.ReadFile(path)
	found := strings.TrimSpace(string(b))
	switch {
	case err != nil:
		return found, err
	case found == "":
		return "", fmt.Errorf("%s is empty", path)
	case strings.ContainsFunc(found, func(r rune) bool { return r <= ' ' || r >= 0x7f }):
		return found, fmt.Errorf("%s contains characters that are invalid in a token, such as spaces", path)
	}
	return found, nil
}

// hasExpired reports whether token is a JWT whose exp claim has passed. It does not verify the signature.
func hasExpired(token string) bool {
	parts := strings.Split(token, ".")
	if len(parts) != 3 { // header, payload and signature
		return false
	}
	var claims struct{ Exp float64 }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return false
	}
	if err := json.Unmarshal(payload, &claims); err != nil {
		return false
	}
	return claims.Exp > 0 && float64(time.Now().Unix()) >= claims.Exp
}
