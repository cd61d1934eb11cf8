package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// credentialsTime limits one attempt to get credentials. It is shorter than idleTime, so that the request's error names
	// the source that hangs, and shows that nothing was sent.
	credentialsTime = 50 * time.Second
	// credentialsKept is how long credentials without an expiry are used before their source is asked again.
	credentialsKept = 5 * time.Minute
	// hangKept is how long the error of a renewal that timed out is returned without a new attempt. A request that has
	// waited for that renewal would otherwise start another, and reach idleTime with an error that names no cause.
	hangKept = 5 * time.Second
	// maxExplanation is how many characters of a source's error are reported, because it may include a whole response.
	maxExplanation = 600
)

var errSourceHangs = errors.New("the source of credentials hangs")

// credentialsError explains why there are no credentials. The request was therefore not sent. It does not wrap its cause,
// because a missing token file must not be mistaken for a file that the archive lacks.
type credentialsError struct{ cause error }

func (e credentialsError) Error() string {
	return fmt.Sprintf("cannot get credentials: %.*s", maxExplanation, strings.Join(strings.Fields(e.cause.Error()), " "))
}

// credentialCache supplies the MinIO client with the credentials of the source that the AWS settings select. It reads the
// settings again for each renewal. The credentials.Credentials that owns it serializes its calls.
type credentialCache struct {
	timeout       time.Duration // limits one renewal
	endpoint      string        // the configured URL of the store when the client was created
	lackedProfile bool          // the profile did not exist at that time
	renewAt       time.Time
	hang          error     // the error of the last renewal that timed out
	retryAt       time.Time // until when that error is returned
}

// IsExpired implements credentials.Provider.
func (c *credentialCache) IsExpired() bool { return !time.Now().Before(c.renewAt) }

// Retrieve implements credentials.Provider.
func (c *credentialCache) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

// RetrieveWithCredContext implements credentials.Provider.
func (c *credentialCache) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	if time.Now().Before(c.retryAt) {
		return credentials.Value{}, c.hang
	}
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, errSourceHangs)
	defer cancel()

	c.renewAt = time.Time{}
	keys, err := c.renew(ctx)
	switch {
	case err != nil && errors.Is(context.Cause(ctx), errSourceHangs):
		c.hang = credentialsError{err}
		c.retryAt = time.Now().Add(hangKept)
		return credentials.Value{}, c.hang
	case err != nil:
		return credentials.Value{}, credentialsError{err}
	case !keys.HasKeys():
		return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
	}
	return credentials.Value{
		AccessKeyID:     keys.AccessKeyID,
		SecretAccessKey: keys.SecretAccessKey,
		SessionToken:    keys.SessionToken,
		SignerType:      credentials.SignatureV4,
	}, nil
}

// renew returns new credentials, which are empty if no source is configured, and schedules the next renewal.
func (c *credentialCache) renew(ctx context.Context) (aws.Credentials, error) {
	if keys := environment().Credentials; keys.HasKeys() {
		c.renewAt = time.Now().Add(credentialsKept)
		return keys, nil
	}
	s, err := loadSettings(ctx)
	if err != nil {
		return aws.Credentials{}, err
	}
	if s.profile.err != nil {
		return aws.Credentials{}, s.profile.err
	}
	if address, _, err := s.endpoint("s3"); c.lackedProfile && (err != nil || address != c.endpoint) {
		return aws.Credentials{}, fmt.Errorf("the profile %s was added after the start, and has its own endpoint: restart to use it", s.profile.name)
	}

	name, fetch := s.source(ctx)
	if fetch == nil { // keys in a file are read for each request, so that a change takes effect at once
		return s.storedKeys()
	}
	keys, err := fetch(ctx)
	switch {
	case err != nil && errors.Is(context.Cause(ctx), errSourceHangs):
		return keys, fmt.Errorf("%s has supplied none within %s: %w", name, c.timeout, err)
	case err != nil:
		return keys, fmt.Errorf("%s: %w", name, err)
	case !keys.HasKeys():
		return keys, fmt.Errorf("%s has supplied no AccessKeyId or no SecretAccessKey", name)
	case keys.CanExpire: // the last fifth of their lifetime allows for clock skew and for requests in flight
		c.renewAt = time.Now().Add(time.Until(keys.Expires) / 5 * 4)
	default:
		c.renewAt = time.Now().Add(credentialsKept)
	}
	return keys, nil
}
