package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"gopkg.in/ini.v1"
)

// profile is the chosen profile of the AWS files, as the SDK reads it. A stricter parser reads the files too, for two
// reasons. The SDK skips a malformed line, which may be the one with the endpoint. And it ignores or rejects a few profiles
// that work with earlier releases, which must keep their identity and their endpoint.
type profile struct {
	config.SharedConfig
	name                        string
	configPath, credentialsPath string
	endpoints                   map[string]string // by service
	signOn                      *signOn           // nil unless the profile only signs in

	isMissing      bool  // AWS_PROFILE names a profile that neither file has
	isRejected     bool  // the SDK cannot read the profile
	namesIdentity  bool  // it has one of identityKeys
	anyHasEndpoint bool  // some section of the configuration file sets an endpoint
	err            error // why the profile cannot determine the credentials
	servicesErr    error // why it cannot determine the endpoints
	unreadable     error // why the credentials file cannot be opened, which the AWS tools treat like its absence
}

// loadProfile returns the chosen profile, which is empty if there is none. It fails only if the configuration file is unusable.
func loadProfile(ctx context.Context) (profile, error) {
	p := profile{
		name:            cmp.Or(os.Getenv("AWS_PROFILE"), "default"), // earlier releases ignore AWS_DEFAULT_PROFILE
		configPath:      awsFile("AWS_CONFIG_FILE", "config"),
		credentialsPath: awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
	}
	configFile, err := parseAWSFile(p.configPath)
	if err != nil {
		return p, err
	}
	credentialsFile, err := parseAWSFile(p.credentialsPath)
	if errors.As(err, new(*fs.PathError)) {
		p.unreadable = err
	} else {
		p.err = err
	}

	// The profile's sections are listed in their order of precedence.
	var sections []*ini.Section
	add := func(file *ini.File, name string) {
		if file.HasSection(name) {
			sections = append(sections, file.Section(name))
		}
	}
	add(credentialsFile, p.name)
	add(configFile, "profile "+p.name)
	if p.name == "default" {
		add(configFile, p.name)
	}

	p.namesIdentity = slices.ContainsFunc(identityKeys, func(key string) bool { return hasKey(sections, key) })
	p.signOn = readSignOn(configFile, sections)
	p.SharedConfig, err = p.loadShared(ctx)
	p.isRejected = err != nil
	switch {
	case err == nil, len(sections) == 0 && p.name == "default":
	case len(sections) == 0:
		p.isMissing = true
		missing := fmt.Errorf("the profile %s is in neither %s nor %s: add it, or correct AWS_PROFILE", p.name, p.configPath, p.credentialsPath)
		p.err = cmp.Or(p.err, p.unreadable, missing)
	case p.signOn == nil && !p.takeSimpleCredentials(sections):
		p.err = cmp.Or(p.err, fmt.Errorf("the profile %s: %w", p.name, err))
	}
	p.takeLocation(configFile)
	return p, nil
}

// loadShared returns the SDK's reading of the profile.
func (p *profile) loadShared(ctx context.Context) (_ config.SharedConfig, err error) {
	defer func() {
		if recover() != nil { // the SDK's parser panics if a value is a single quotation mark
			err = fmt.Errorf("%s or %s has a malformed value, such as a lone quotation mark", p.configPath, p.credentialsPath)
		}
	}()
	return config.LoadSharedConfigProfile(ctx, p.name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles = []string{p.configPath}
		o.CredentialsFiles = []string{p.credentialsPath}
	})
}

// parseAWSFile parses one of the AWS files. The result is empty if there is no such file, or after an error.
func parseAWSFile(path string) (*ini.File, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ini.Empty(), nil
	}
	if err != nil {
		return ini.Empty(), err
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, text)
	if err != nil { // the parser's message quotes the line, which may be a secret
		return ini.Empty(), fmt.Errorf("a line of %s is neither [SECTION] nor NAME = VALUE: correct it", path)
	}
	return file, nil
}

// takeSimpleCredentials handles a profile that the SDK has rejected, for example because of the AWS CLI's retry_mode = legacy.
// It reports whether the identity is clear anyway, because the profile has keys, a program, or nothing about credentials.
func (p *profile) takeSimpleCredentials(sections []*ini.Section) bool {
	for _, s := range sections {
		keys := aws.Credentials{
			AccessKeyID:     s.Key("aws_access_key_id").String(),
			SecretAccessKey: s.Key("aws_secret_access_key").String(),
			SessionToken:    s.Key("aws_session_token").String(),
		}
		if keys.HasKeys() {
			p.Credentials = keys
			return !hasKey(sections, "role_arn")
		}
		p.CredentialProcess = cmp.Or(p.CredentialProcess, s.Key("credential_process").String())
	}
	return !p.namesIdentity
}

// identityKeys show that a profile selects an identity. They matter only if the SDK rejects the settings, and so cannot be asked.
var identityKeys = []string{
	"aws_access_key_id", "aws_secret_access_key", "role_arn", "source_profile", "credential_source", "web_identity_token_file",
	"sso_session", "sso_start_url", "login_session",
}

func hasKey(sections []*ini.Section, key string) bool {
	return slices.ContainsFunc(sections, func(s *ini.Section) bool { return s.Key(key).String() != "" })
}

// takeLocation determines the region, the CA bundle and the endpoints. The one section that earlier releases read takes
// precedence over the others that the SDK merges. It may also nest an endpoint under the name of a service, which the SDK
// does not support.
func (p *profile) takeLocation(file *ini.File) {
	p.anyHasEndpoint = slices.ContainsFunc(file.Sections(), func(s *ini.Section) bool {
		return s.HasKey("endpoint_url") || nestedEndpoint(s, "s3") != ""
	})
	section := file.Section("profile " + p.name)
	if p.name == "default" && file.HasSection(p.name) {
		section = file.Section(p.name)
	}
	p.Region = cmp.Or(section.Key("region").String(), p.Region)
	p.CustomCABundle = cmp.Or(section.Key("ca_bundle").String(), p.CustomCABundle)
	p.BaseEndpoint = cmp.Or(section.Key("endpoint_url").String(), p.BaseEndpoint)
	if ignore := section.Key("ignore_configured_endpoint_urls").String(); ignore != "" {
		p.IgnoreConfiguredEndpoints = new(strings.EqualFold(ignore, "true"))
	}

	name := cmp.Or(section.Key("services").String(), p.ServicesSectionName)
	if name != "" && !file.HasSection("services "+name) {
		p.servicesErr = fmt.Errorf("the profile %s has services = %s, but there is no section [services %[2]s] in %s", p.name, name, p.configPath)
	}
	p.endpoints = map[string]string{}
	for _, service := range []string{"s3", "sts"} {
		p.endpoints[service] = cmp.Or(nestedEndpoint(file.Section("services "+name), service), nestedEndpoint(section, service))
	}
}

// nestedEndpoint returns the endpoint_url that is indented under the name of a service, or "".
func nestedEndpoint(section *ini.Section, service string) string {
	for _, line := range section.Key(service).NestedValues() {
		if key, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(key) == "endpoint_url" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// usesSSO reports whether the profile signs in through IAM Identity Center.
func (p *profile) usesSSO() bool {
	return p.signOn != nil || cmp.Or(p.SSOSessionName, p.SSOStartURL, p.SSOAccountID, p.SSORoleName, p.SSORegion) != ""
}

// program returns the credential_process at the start of the profile's chain of roles, or "".
func (p *profile) program() string {
	first := &p.SharedConfig
	for first.Source != nil {
		first = first.Source
	}
	return first.CredentialProcess
}
