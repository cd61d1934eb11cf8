package archive

import (
	"cmp"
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
	address, err := readEndpoint(file, profile)
	if err != nil {
		return "", nil, err
	}

	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		address = address[strings.LastIndex(address, "@")+1:] // strip any password from the error message
		return "", nil, fmt.Errorf("the endpoint %q must be a URL such as https://minio.example:9000", address)
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
		return "", nil, fmt.Errorf("the endpoint %s has more than a host and a port, which is not supported: give %s://%s, and the bucket in s3://BUCKET/PREFIX", u.Redacted(), u.Scheme, u.Host)
	}

	sources := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if fromMachine() {
		sources = append(sources, &credentials.IAM{})
	}
	transport, err := newTransport(u.Scheme == "https")
	return u.Host, &minio.Options{
		Creds:     credentials.NewChainCredentials(sources),
		Secure:    u.Scheme == "https",
		Transport: transport,
		Region:    cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile.Key("region").String()),
	}, err
}

// Settings returns the environment variables that select the object storage and locate its credentials. None is secret,
// because an endpoint with a password is rejected.
func Settings() map[string]string {
	set := map[string]string{}
	for _, name := range []string{
		"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_PROFILE",
		"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_EC2_METADATA_DISABLED", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE",
	} {
		if value := os.Getenv(name); value != "" {
			set[name] = value
		}
	}
	return set
}

// readEndpoint returns the object storage URL, using the same order of precedence as the AWS CLI.
func readEndpoint(file *ini.File, profile *ini.Section) (string, error) {
	ignoreEndpoints := cmp.Or(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), profile.Key("ignore_configured_endpoint_urls").String())
	if ignoreEndpoints == "true" {
		return amazon, nil
	}
	address := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	if address != "" {
		return address, nil
	}

	s3Endpoint := nested(profile.Key("s3"), "endpoint_url")
	if name := profile.Key("services").String(); name != "" {
		section, err := file.GetSection("services " + name)
		if err != nil {
			return "", fmt.Errorf("the profile in AWS's configuration file has services = %s, but there is no section [services %[1]s]", name)
		}
		s3Endpoint = cmp.Or(nested(section.Key("s3"), "endpoint_url"), s3Endpoint)
	}
	return cmp.Or(s3Endpoint, profile.Key("endpoint_url").String(), amazon), nil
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

// fromMachine reports whether credentials may come from the platform: a token file or container endpoint specified in
// the environment, or the instance metadata service. That service is used only if AWS_EC2_METADATA_DISABLED is "false",
// because outside EC2 an untrusted host could respond at its address.
func fromMachine() bool {
	return os.Getenv("AWS_EC2_METADATA_DISABLED") == "false" ||
		cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")) != ""
}

// readProfile returns AWS's configuration file and the chosen profile in it, both empty if there is none.
func readProfile() (*ini.File, *ini.Section, error) {
	path := os.Getenv("AWS_CONFIG_FILE")
	home, err := os.UserHomeDir()
	if path == "" && err == nil {
		path = filepath.Join(home, ".aws", "config")
	}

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
	path := os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	home, err := os.UserHomeDir()
	if path == "" && err == nil {
		path = filepath.Join(home, ".aws", "credentials")
	}
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}
