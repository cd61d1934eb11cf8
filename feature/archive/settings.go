package archive

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// amazon is the endpoint if none is set. The client adds the region.
const amazon = "https://s3.amazonaws.com"

// readSettings returns the object storage endpoint and client options. Environment variables take precedence over the
// profile in the AWS configuration files. The settings are local to each node, so nothing in the log can redirect the
// data.
func readSettings() (endpoint string, o *minio.Options, err error) {
	file, profile, err := readProfile()
	if err != nil {
		return "", nil, err
	}
	address, _, err := readEndpoint(file, profile, "s3")
	if err != nil {
		return "", nil, err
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
	if secure || usesWebIdentity() {
		if roots, err = readCABundle(profile); err != nil {
			return "", nil, err
		}
	}
	transport, err := newTransport(secure, roots)
	if err != nil {
		return "", nil, err
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile.Key("region").String())
	role := &credentials.IAM{Region: region}
	if usesWebIdentity() {
		if role.Endpoint, err = readSTSEndpoint(file, profile); err != nil {
			return "", nil, err
		}
	}
	return u.Host, &minio.Options{Creds: newCredentials(role, transport), Secure: secure, Transport: transport, Region: region}, nil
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

// readEndpoint returns the configured URL of a service, or "", using the same order of precedence as the AWS CLI. shared
// is true if the setting applies to all services.
func readEndpoint(file *ini.File, profile *ini.Section, service string) (address string, shared bool, err error) {
	ignoreEndpoints := cmp.Or(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), profile.Key("ignore_configured_endpoint_urls").String())
	if strings.EqualFold(ignoreEndpoints, "true") {
		return "", false, nil
	}
	if address := os.Getenv("AWS_ENDPOINT_URL_" + strings.ToUpper(service)); address != "" {
		return address, false, nil
	}
	if address := os.Getenv("AWS_ENDPOINT_URL"); address != "" {
		return address, true, nil
	}

	address = nested(profile.Key(service), "endpoint_url")
	if name := profile.Key("services").String(); name != "" {
		section, err := file.GetSection("services " + name)
		if err != nil {
			return "", false, fmt.Errorf("the profile in AWS's configuration file has services = %s, but there is no section [services %[1]s]", name)
		}
		address = cmp.Or(nested(section.Key(service), "endpoint_url"), address)
	}
	if address != "" {
		return address, false, nil
	}
	return profile.Key("endpoint_url").String(), true, nil
}

// readSTSEndpoint returns the URL of the token service that exchanges a web identity for credentials, or "" for Amazon's.
// Unlike the AWS CLI, it ignores an endpoint that all services share. Releases up to 0.8 use that only for S3, so it may be a
// proxy that must not receive the token.
func readSTSEndpoint(file *ini.File, profile *ini.Section) (string, error) {
	address, shared, err := readEndpoint(file, profile, "sts")
	if address == "" || shared || err != nil {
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

// readCABundle returns the certificate authorities that replace the system's, or nil if none are configured.
func readCABundle(profile *ini.Section) (*x509.CertPool, error) {
	path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), profile.Key("ca_bundle").String())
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

// nested returns the indented setting name under key k of an AWS configuration file.
func nested(k *ini.Key, name string) string {
	for _, line := range k.NestedValues() {
		if key, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// readProfile returns AWS's configuration file and the chosen profile in it, both empty if there is none.
func readProfile() (*ini.File, *ini.Section, error) {
	path := awsFile("AWS_CONFIG_FILE", "config")
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, path)
	if errors.Is(err, fs.ErrNotExist) || path == "" {
		file, err = ini.Empty(), nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", path, err)
	}

	name := os.Getenv("AWS_PROFILE")
	if name == "" || name == "default" {
		return file, file.Section("default"), nil
	}
	return file, file.Section("profile " + name), nil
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
