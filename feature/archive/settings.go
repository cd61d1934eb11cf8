package archive

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// amazon is the endpoint if none is set. The client adds the region.
const amazon = "https://s3.amazonaws.com"

// settings are the AWS settings of this process at one moment. Environment variables take precedence over the profile.
// The settings are local to each node, so nothing in the log can redirect the data.
type settings struct {
	env     config.EnvConfig
	profile profile
}

// loadSettings reads the environment and the AWS files. It fails only if the configuration file is unusable.
func loadSettings(ctx context.Context) (*settings, error) {
	p, err := loadProfile(ctx)
	return &settings{environment(), p}, err
}

// environment returns the SDK's reading of the environment variables.
func environment() config.EnvConfig {
	// The SDK rejects only variables that tune its own clients, such as the AWS CLI's AWS_RETRY_MODE=legacy. It has read the
	// credentials, the region and the CA bundle by then. The variables that it reads later are not taken from its result.
	env, _ := config.NewEnvConfig()
	return env
}

// readSettings returns the object storage endpoint and client options. It sends no request, and fetches no credentials.
func readSettings() (endpoint string, o *minio.Options, err error) {
	s, err := loadSettings(context.Background())
	if err != nil {
		return "", nil, err
	}
	address, _, err := s.endpoint("s3")
	if err != nil {
		return "", nil, err
	}
	// Keys in the environment need no profile. But if a profile may have the endpoint, a mistyped name must not send the
	// requests for a private store to Amazon.
	mayLoseEndpoint := s.profile.isMissing && s.profile.anyHasEndpoint && address == "" && !s.ignoresEndpoints()
	if mayLoseEndpoint && s.env.Credentials.HasKeys() {
		return "", nil, s.profile.err
	}
	u, err := parseEndpoint(cmp.Or(address, amazon))
	if err != nil {
		return "", nil, &SettingError{err}
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
		err = fmt.Errorf("the endpoint %s has more than a host and a port, which is not supported: give %s://%s, and the bucket in s3://BUCKET/PREFIX", u.Redacted(), u.Scheme, u.Host)
		return "", nil, &SettingError{err}
	}

	secure := u.Scheme == "https"
	var roots *x509.CertPool
	if secure {
		if roots, err = s.roots(); err != nil {
			return "", nil, err
		}
	}
	transport, err := newTransport(secure, roots)
	if err != nil {
		return "", nil, err
	}
	cache := &credentialCache{timeout: credentialsTime, endpoint: address, lackedProfile: s.profile.isMissing}
	return u.Host, &minio.Options{Creds: credentials.New(cache), Secure: secure, Transport: transport, Region: s.region()}, nil
}

// Settings returns the environment variables that select the object storage and locate its credentials. None is secret,
// because it omits an endpoint with a password.
func Settings() map[string]string {
	set := map[string]string{}
	for _, name := range []string{
		"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_REGION", "AWS_DEFAULT_REGION",
		"AWS_PROFILE", "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_EC2_METADATA_DISABLED", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE",
		"AWS_CA_BUNDLE",
	} {
		value := os.Getenv(name)
		hasPassword := strings.HasPrefix(name, "AWS_ENDPOINT_URL") && strings.Contains(value, "@")
		if value != "" && !hasPassword {
			set[name] = value
		}
	}
	return set
}

func (s *settings) region() string { return cmp.Or(s.env.Region, s.profile.Region) }

func (s *settings) ignoresEndpoints() bool {
	if value := os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"); value != "" {
		return strings.EqualFold(value, "true")
	}
	return s.profile.IgnoreConfiguredEndpoints != nil && *s.profile.IgnoreConfiguredEndpoints
}

// endpoint returns the configured URL of a service, or "", in the AWS order of precedence. The SDK applies that order only
// inside its own clients. shared is true if the setting applies to all services.
func (s *settings) endpoint(service string) (address string, shared bool, err error) {
	if s.ignoresEndpoints() {
		return "", false, nil
	}
	if address := os.Getenv("AWS_ENDPOINT_URL_" + strings.ToUpper(service)); address != "" {
		return address, false, nil
	}
	if address := os.Getenv("AWS_ENDPOINT_URL"); address != "" {
		return address, true, nil
	}
	if s.profile.servicesErr != nil {
		return "", false, s.profile.servicesErr
	}
	if address := s.profile.endpoints[service]; address != "" {
		return address, false, nil
	}
	return s.profile.BaseEndpoint, true, nil
}

// stsEndpoint returns the URL of the token service, or "" for Amazon's. Unlike in the AWS CLI, a request with a web identity
// token ignores an endpoint that all services share. Releases up to 0.8 use that only for S3, so it may be a proxy that must
// not receive the token.
func (s *settings) stsEndpoint(sendsToken bool) (string, error) {
	address, shared, err := s.endpoint("sts")
	if address == "" || shared && sendsToken || err != nil {
		return "", err
	}
	_, err = parseEndpoint(address)
	return address, err
}

func parseEndpoint(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		address = address[strings.LastIndex(address, "@")+1:] // strip any password from the error message
		return nil, fmt.Errorf("the endpoint %q must be a URL such as https://minio.example:9000", address)
	}
	return u, nil
}

// roots returns the certificate authorities that replace the system's, or nil if none are configured.
func (s *settings) roots() (*x509.CertPool, error) {
	path := cmp.Or(s.env.CustomCABundle, s.profile.CustomCABundle)
	if path == "" {
		return nil, nil
	}
	bundle, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the file that AWS_CA_BUNDLE or ca_bundle names: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(bundle) {
		return nil, fmt.Errorf("%s, which AWS_CA_BUNDLE or ca_bundle names, contains no PEM certificate", path)
	}
	return roots, nil
}

// requiresBundle reports whether an unusable CA bundle is an error. Earlier releases read it only for a store with TLS or for
// the token service, and otherwise trust the system's certificate authorities.
func (s *settings) requiresBundle() bool {
	address, _, _ := s.endpoint("s3") // the address is empty after an error
	isPlain := strings.HasPrefix(strings.ToLower(address), "http://")
	return !isPlain || s.env.WebIdentityTokenFilePath != "" || s.profile.RoleARN != ""
}

// credentialsFile returns the file with the credentials of AWS's tools, "" if there is none.
func credentialsFile() string {
	path := awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// awsFile returns the path in a variable, or else that of the named file in ~/.aws. It returns "" if there is neither.
func awsFile(variable, name string) string {
	path := os.Getenv(variable)
	home, err := os.UserHomeDir()
	if path == "" && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	return path
}

// SettingError reports an invalid bucket name or endpoint, which no retry can fix.
type SettingError struct{ error }

func (e *SettingError) Unwrap() error { return e.error }

// IsConfigured reports whether the user has selected an endpoint or an identity, in the environment or by having an AWS file.
func IsConfigured() bool {
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		for _, prefix := range []string{
			"AWS_ENDPOINT_URL", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_ACCESS_KEY", "AWS_SECRET_", "AWS_SESSION_TOKEN", "AWS_PROFILE",
			"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_",
		} {
			if value != "" && strings.HasPrefix(name, prefix) {
				return true
			}
		}
	}
	_, configErr := os.Stat(awsFile("AWS_CONFIG_FILE", "config"))
	return configErr == nil || credentialsFile() != "" || allowsMetadata(os.Getenv("AWS_EC2_METADATA_DISABLED"))
}
