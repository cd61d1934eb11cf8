package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// credentialsError lists why each configured source has supplied no credentials. The request was therefore not sent.
type credentialsError []error

func (e credentialsError) Error() string {
	var causes []string
	for _, err := range e {
		causes = append(causes, err.Error())
	}
	return "cannot get credentials: " + strings.Join(causes, "; ")
}

// credentialSource is a place that may supply credentials.
type credentialSource struct {
	credentials.Provider
	name       string
	configured func() bool // the source is skipped unless this returns true
	client     *http.Client
}

// credentialChain uses the first source that supplies credentials. Unlike credentials.Chain, it falls back to unsigned
// requests only if no source has failed. The credentials.Credentials that owns it serializes its calls.
type credentialChain struct {
	sources []credentialSource
	current credentials.Provider // nil unless the last retrieval found credentials
}

// newCredentials returns the credentials of the environment, the profile or role, in that order.
func newCredentials(role *credentials.IAM, transport http.RoundTripper) *credentials.Credentials {
	client := &http.Client{Transport: transport}
	sources := []credentialSource{
		{&credentials.EnvAWS{}, "the environment", func() bool { return true }, client},
		{&credentials.FileAWSCredentials{}, "the profile " + cmp.Or(os.Getenv("AWS_PROFILE"), "default"), hasProfile, client},
	}
	// role chooses its service by the same variables, in the same order.
	fromRole := credentialSource{Provider: role, configured: func() bool { return true }, client: client}
	switch {
	case usesWebIdentity():
		fromRole.name = "the web identity in AWS_WEB_IDENTITY_TOKEN_FILE"
	case cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")) != "":
		fromRole.name = "the container's role"
		fromRole.client = &http.Client{Transport: explainingTransport{transport}}
	case os.Getenv("AWS_EC2_METADATA_DISABLED") == "false": // not by default, because outside EC2 an untrusted host could respond at that address
		fromRole.name = "the EC2 instance's role"
	default:
		return credentials.New(&credentialChain{sources: sources})
	}
	return credentials.New(&credentialChain{sources: append(sources, fromRole)})
}

func usesWebIdentity() bool { return os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" }

// hasProfile reports whether the user has chosen a profile, or the AWS files may have a default one.
func hasProfile() bool {
	if name := os.Getenv("AWS_PROFILE"); name != "" && name != "default" {
		return true
	}
	for _, path := range []string{awsFile("AWS_CONFIG_FILE", "config"), awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")} {
		file, err := ini.Load(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil || file.HasSection("default") || file.HasSection("profile default") {
			return true
		}
	}
	return false
}

// RetrieveWithCredContext implements credentials.Provider.
func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	c.current = nil
	var failures credentialsError
	for _, source := range c.sources {
		if !source.configured() {
			continue
		}
		value, err := source.retrieve(cc)
		switch {
		case err != nil:
			failures = append(failures, fmt.Errorf("%s: %w", source.name, err))
		case value.AccessKeyID != "":
			c.current = source.Provider
			return value, nil
		}
	}
	if len(failures) > 0 {
		return credentials.Value{}, failures
	}
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

// IsExpired implements credentials.Provider.
func (c *credentialChain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

// retrieve returns the source's credentials, which are empty if it has none.
func (s credentialSource) retrieve(cc *credentials.CredContext) (credentials.Value, error) {
	own := credentials.CredContext{Client: s.client}
	if cc != nil {
		own.Context = cc.Context
	}
	value, err := s.RetrieveWithCredContext(&own)
	switch {
	case ini.IsErrDelimiterNotFound(err): // the message quotes the line, which may be a secret
		err = errors.New("a line of its file is not of the form NAME = VALUE")
	case err == nil && value.AccessKeyID != "" && value.SecretAccessKey == "":
		err = errors.New("it has an access key ID, but no secret key such as AWS_SECRET_ACCESS_KEY")
	}
	return value, err
}

// maxExplanation is how many bytes of a credential agent's error response are reported.
const maxExplanation = 300

// explainingTransport appends the body of an error response to its status, which is all that the MinIO client reports.
type explainingTransport struct{ http.RoundTripper }

func (t explainingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode < http.StatusBadRequest {
		return resp, err
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxExplanation)) // the status alone is still useful
	if words := strings.Fields(string(body)); len(words) > 0 {
		resp.Status += ": " + strings.Join(words, " ")
	}
	return resp, nil
}
