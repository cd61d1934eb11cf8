package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sso"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	ststypes "github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
)

// ecsAgent is the address to which AWS_CONTAINER_CREDENTIALS_RELATIVE_URI is relative.
const ecsAgent = "169.254.170.2"

// agentAddresses are the addresses of the credential agents of ECS and EKS.
var agentAddresses = []string{ecsAgent, "169.254.170.23", "fd00:ec2::23"}

var errMetadataDisabled = errors.New("the EC2 metadata service is disabled: set AWS_EC2_METADATA_DISABLED=false, or give the role a source_profile")

// allowsMetadata reports whether a value of AWS_EC2_METADATA_DISABLED enables the EC2 metadata service. Unlike in the AWS
// tools, it is disabled by default, because outside EC2 an untrusted host could respond at its address.
func allowsMetadata(disabled string) bool { return disabled == "false" }

// source selects the one source of credentials, given that the environment has no keys. If that source fails, no other
// replaces it, because that would change the identity. fetch is nil if storedKeys applies.
//
// The SDK's default chain cannot make this choice for settings that work with earlier releases. It prefers a web identity
// to the profile's own credentials, and rejects AWS_PROFILE=default if there are no files. It does
// decide whether the profile has any other source, so that one which is unknown here is never skipped.
func (s *settings) source(ctx context.Context) (name string, fetch aws.CredentialsProviderFunc) {
	p := &s.profile
	hasOwnCredentials := p.Credentials.HasKeys() || p.CredentialProcess != "" || p.usesSSO()
	switch {
	case s.env.WebIdentityTokenFilePath != "" && !hasOwnCredentials:
		return "the web identity in AWS_WEB_IDENTITY_TOKEN_FILE", s.fromWebIdentity
	case p.RoleARN != "":
		return "the profile " + p.name, s.fromProfile
	case p.Credentials.HasKeys():
		return "", nil
	case p.usesSSO():
		return "the profile " + p.name, s.fromProfile
	case p.CredentialProcess != "":
		return "the profile " + p.name, credentialProgram(p.CredentialProcess).Retrieve
	case s.hasOtherSource(ctx):
		return "the profile " + p.name, s.fromProfile
	case cmp.Or(s.env.ContainerCredentialsRelativePath, s.env.ContainerCredentialsEndpoint) != "":
		return "the container's role", s.fromContainer
	case allowsMetadata(os.Getenv("AWS_EC2_METADATA_DISABLED")):
		return "the EC2 instance's role", s.fromInstance
	}
	return "", nil
}

// hasOtherSource reports whether the SDK would use the profile, and not the role of the container or the instance. It fetches
// no credentials.
func (s *settings) hasOtherSource(ctx context.Context) bool {
	if s.profile.isRejected {
		return false // loadProfile has reported an error if the profile names an identity
	}
	provider, err := s.sdkProvider(ctx)
	if err != nil {
		return s.profile.namesIdentity
	}
	isOfContainer := aws.IsCredentialsProvider(provider, (*endpointcreds.Provider)(nil))
	isOfInstance := aws.IsCredentialsProvider(provider, (*ec2rolecreds.Provider)(nil))
	return !isOfContainer && !isOfInstance
}

// storedKeys returns the keys in the profile. They are empty if the user has not tried to configure any credentials.
func (s *settings) storedKeys() (aws.Credentials, error) {
	switch {
	case s.profile.Credentials.HasKeys():
		return s.profile.Credentials, nil
	case cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_ACCESS_KEY")) != "":
		return aws.Credentials{}, errors.New("the environment: it has an access key ID, but no secret key such as AWS_SECRET_ACCESS_KEY")
	}
	return aws.Credentials{}, s.profile.unreadable
}

// fromProfile lets the SDK resolve the profile.
func (s *settings) fromProfile(ctx context.Context) (aws.Credentials, error) {
	if s.profile.isRejected && s.profile.signOn != nil {
		return s.fromSignOn(ctx)
	}
	provider, err := s.sdkProvider(ctx)
	if err != nil && s.profile.signOn != nil { // the SDK validates more settings here, including variables
		return s.fromSignOn(ctx)
	}
	if err != nil {
		return aws.Credentials{}, err
	}
	return provider.Retrieve(ctx)
}

// sdkProvider returns the source that the SDK selects for the profile.
func (s *settings) sdkProvider(ctx context.Context) (aws.CredentialsProvider, error) {
	client, err := s.httpClient()
	if err != nil {
		return nil, err
	}
	forRoles, err := s.stsOptions(false /* sendsToken */)
	if err != nil {
		return nil, err
	}
	tokenService, err := s.tokenService(client)
	if err != nil {
		return nil, err
	}
	cfg, err := config.LoadDefaultConfig(ctx,
		config.WithSharedConfigProfile(s.profile.name),
		config.WithSharedConfigFiles([]string{s.profile.configPath}),
		config.WithSharedCredentialsFiles([]string{s.profile.credentialsPath}),
		config.WithHTTPClient(client),
		config.WithAPIOptions([]func(*middleware.Stack) error{rejectIncomplete}),
		config.WithLogger(logging.Nop{}),
		config.WithDefaultsMode(aws.DefaultsModeLegacy), // the mode "auto" would contact the metadata service
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }),
		// The SDK first calls this function without a client, to validate the options.
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			if usual, ok := o.Client.(*sts.Client); ok {
				o.Client = sts.New(usual.Options(), forRoles, s.replaceRoleSource)
			}
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.Client = tokenService
			readTokenAsAccount(o)
		}),
		config.WithSSOProviderOptions(s.directSSO),
		config.WithSSOTokenProviderOptions(s.directSSORefresh),
	)
	return cfg.Credentials, err
}

// directSSO keeps the access token of a single sign-on away from the endpoint that all services share, which is usually the store's.
func (s *settings) directSSO(o *ssocreds.Options) {
	if usual, ok := o.Client.(*sso.Client); ok && s.usesSharedEndpoint("sso") {
		o.Client = sso.New(usual.Options(), func(o *sso.Options) { o.BaseEndpoint = nil })
	}
}

// directSSORefresh does the same for the refresh token.
func (s *settings) directSSORefresh(o *ssocreds.SSOTokenProviderOptions) {
	if usual, ok := o.Client.(*ssooidc.Client); ok && s.usesSharedEndpoint("sso_oidc") {
		o.Client = ssooidc.New(usual.Options(), func(o *ssooidc.Options) { o.BaseEndpoint = nil })
	}
}

// usesSharedEndpoint reports true unless the service is known to have its own endpoint, or none is configured.
func (s *settings) usesSharedEndpoint(service string) bool {
	_, shared, err := s.endpoint(service)
	return shared || err != nil
}

// rejectIncomplete makes a client fail if a successful response lacks credentials. The SDK's providers would panic, on a
// goroutine of their own.
func rejectIncomplete(stack *middleware.Stack) error {
	isComplete := func(c *ststypes.Credentials) bool {
		return c != nil && c.Expiration != nil && !slices.Contains([]*string{c.AccessKeyId, c.SecretAccessKey, c.SessionToken}, nil)
	}
	check := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleInitialize(ctx, in)
		ok := true
		switch result := out.Result.(type) {
		case *sts.AssumeRoleOutput:
			ok = isComplete(result.Credentials)
		case *sts.AssumeRoleWithWebIdentityOutput:
			ok = isComplete(result.Credentials)
		case *sso.GetRoleCredentialsOutput:
			ok = result.RoleCredentials != nil
		}
		if err == nil && !ok {
			err = errors.New("the response has no complete credentials: check the endpoint")
		}
		return out, metadata, err
	}
	return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("RejectIncomplete", check), middleware.Before)
}

// replaceRoleSource applies the rules for programs and for the metadata service to the credentials that assume a role.
func (s *settings) replaceRoleSource(o *sts.Options) {
	switch {
	case aws.IsCredentialsProvider(o.Credentials, (*processcreds.Provider)(nil)):
		o.Credentials = credentialProgram(s.profile.program())
	case aws.IsCredentialsProvider(o.Credentials, (*ec2rolecreds.Provider)(nil)):
		o.Credentials = aws.CredentialsProviderFunc(s.fromInstance)
	}
}

// stsOptions returns a function that directs a client to the token service.
func (s *settings) stsOptions(sendsToken bool) (func(*sts.Options), error) {
	address, err := s.stsEndpoint(sendsToken)
	return func(o *sts.Options) {
		o.BaseEndpoint = nil
		o.Region = cmp.Or(s.region(), "aws-global")
		if address != "" {
			o.BaseEndpoint = &address
			o.Region = cmp.Or(s.region(), "us-east-1")
		}
	}, err
}

// tokenService returns the client through which every web identity token is sent.
func (s *settings) tokenService(client sts.HTTPClient) (*sts.Client, error) {
	direct, err := s.stsOptions(true /* sendsToken */)
	return sts.New(sts.Options{HTTPClient: client, APIOptions: []func(*middleware.Stack) error{rejectIncomplete}}, direct), err
}

// fromWebIdentity exchanges the token for credentials. AWS_ROLE_ARN may be unset, because MinIO's token service needs no role.
func (s *settings) fromWebIdentity(ctx context.Context) (aws.Credentials, error) {
	client, err := s.httpClient()
	if err != nil {
		return aws.Credentials{}, err
	}
	service, err := s.tokenService(client)
	if err != nil {
		return aws.Credentials{}, err
	}
	token := stscreds.IdentityTokenFile(s.env.WebIdentityTokenFilePath)
	return stscreds.NewWebIdentityRoleProvider(service, s.env.RoleARN, token, func(o *stscreds.WebIdentityRoleOptions) {
		o.RoleSessionName = s.env.RoleSessionName
	}).Retrieve(ctx)
}

func (s *settings) fromContainer(ctx context.Context) (aws.Credentials, error) {
	client, err := s.httpClient()
	if err != nil {
		return aws.Credentials{}, err
	}
	address := s.env.ContainerCredentialsEndpoint
	token := s.env.ContainerAuthorizationToken
	tokenFile := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
	switch {
	case s.env.ContainerCredentialsRelativePath != "":
		address = "http://" + ecsAgent + s.env.ContainerCredentialsRelativePath
	case tokenFile != "": // earlier releases accept any host with a token file
		var text []byte
		text, err = os.ReadFile(tokenFile)
		token = string(text)
	default:
		err = checkAgent(ctx, address)
	}
	if err != nil {
		return aws.Credentials{}, err
	}
	return endpointcreds.New(address, func(o *endpointcreds.Options) {
		o.HTTPClient = client
		o.AuthorizationToken = token
	}).Retrieve(ctx)
}

// checkAgent returns an error if the credentials of the agent at address would cross the network unencrypted.
func checkAgent(ctx context.Context, address string) error {
	u, err := url.Parse(address)
	if err != nil {
		return errors.New("AWS_CONTAINER_CREDENTIALS_FULL_URI must be a URL")
	}
	if u.Scheme == "https" {
		return nil
	}
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", u.Hostname())
	isRemote := func(ip net.IP) bool { return !ip.IsLoopback() && !slices.Contains(agentAddresses, ip.String()) }
	if slices.ContainsFunc(ips, isRemote) {
		return fmt.Errorf("%s is not a local agent, so AWS_CONTAINER_CREDENTIALS_FULL_URI must use https", u.Hostname())
	}
	return err
}

func (s *settings) fromInstance(ctx context.Context) (aws.Credentials, error) {
	if !allowsMetadata(os.Getenv("AWS_EC2_METADATA_DISABLED")) {
		return aws.Credentials{}, errMetadataDisabled
	}
	client, err := s.httpClient()
	if err != nil {
		return aws.Credentials{}, err
	}
	service := imds.NewFromConfig(aws.Config{HTTPClient: client, Logger: logging.Nop{}, ConfigSources: []any{s.env, s.profile.SharedConfig}})
	return ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = service }).Retrieve(ctx)
}

// httpClient returns a client for the services that issue credentials. It uses the same proxy and certificate authorities as
// the requests to the store. The SDK accepts a CA bundle only with a client of this type.
func (s *settings) httpClient() (*awshttp.BuildableClient, error) {
	roots, err := s.roots()
	if err != nil && s.requiresBundle() {
		return nil, err
	}
	usual, err := newTransport(true /* secure */, roots)
	if err != nil {
		return nil, err
	}
	// The client needs its own timeout, because the SDK's caches continue a request after its context has ended.
	return awshttp.NewBuildableClient().WithTimeout(credentialsTime).WithTransportOptions(func(t *http.Transport) {
		t.Proxy = usual.Proxy
		t.TLSClientConfig.RootCAs = usual.TLSClientConfig.RootCAs
		t.DisableKeepAlives = true // each renewal has its own client
	}), nil
}
