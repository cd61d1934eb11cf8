package archive

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/service/sso"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
)

// awsMock is a store, a container's credential agent and a token service on one loopback port.
type awsMock struct {
	*httptest.Server

	mu   sync.Mutex
	keys []string // guarded by mu; the access key of each upload, or "" if it was unsigned
}

func newAWSMock(t *testing.T, secure bool) *awsMock {
	m := &awsMock{}
	mux := http.NewServeMux()
	answer := func(pattern string, status int, body string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		})
	}
	// issue answers a request to the token service. The key of a role names the service, the role and who has assumed it.
	issue := func(pattern, service string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			action := r.FormValue("Action")
			key := "of-" + service
			if action == "AssumeRole" {
				key += "." + r.FormValue("RoleArn") + ".by-" + signer(r)
			}
			fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%[2]s</AccessKeyId><SecretAccessKey>hidden</SecretAccessKey>`+
				`<SessionToken>hidden</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, action, key)
		})
	}
	answer("GET /agent", http.StatusOK, `{"AccessKeyId":"of-agent","SecretAccessKey":"s","Expiration":"2999-01-01T00:00:00Z"}`)
	answer("GET /failing-agent", http.StatusBadRequest, "no role is associated\nwith this pod")
	mux.HandleFunc("GET /hanging-agent", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	answer("POST /empty-sts", http.StatusOK, `<Response><AssumeRoleResult/><AssumeRoleWithWebIdentityResult/></Response>`)
	answer("GET /empty-sso/federation/credentials", http.StatusOK, `{}`)
	issue("POST /{$}", "store")
	issue("POST /sts", "sts")
	answer("POST /failing-sts", http.StatusForbidden, `<ErrorResponse><Error><Code>AccessDenied</Code><Message>the role does not trust this issuer</Message></Error></ErrorResponse>`)
	answer("GET /sso/federation/credentials", http.StatusOK, `{"roleCredentials":{"accessKeyId":"of-sso","secretAccessKey":"s","expiration":32472144000000}}`)
	mux.HandleFunc("PUT /backup/a", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.keys = append(m.keys, signer(r))
	})
	m.Server = httptest.NewUnstartedServer(mux)
	m.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	if secure {
		m.StartTLS()
	} else {
		m.Start()
	}
	t.Cleanup(m.Close)
	return m
}

// signer returns the access key with which a request is signed, or "".
func signer(r *http.Request) string {
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ := strings.Cut(credential, "/")
	return key
}

// upload stores a file with the current settings, and returns the access keys of the uploads that have arrived.
func (m *awsMock) upload(t *testing.T) (keys []string, err error) {
	b, err := NewBucket("s3://backup")
	if err == nil {
		err = b.Put(t.Context(), "a", bytes.NewReader([]byte("a")), false)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	keys, m.keys = m.keys, nil
	return keys, err
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// awsCase describes settings and their result. A failure must leave no doubt that nothing was uploaded.
type awsCase struct {
	variables map[string]string
	key       string // the access key of the upload
	failure   string // part of the error; "" if the upload succeeds
}

func (m *awsMock) check(t *testing.T, common map[string]string, cases map[string]awsCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			variables := map[string]string{"AWS_ENDPOINT_URL": m.URL}
			maps.Copy(variables, common)
			maps.Copy(variables, c.variables)
			isolate(t, variables)
			keys, err := m.upload(t)
			switch {
			case c.failure == "":
				if err != nil || len(keys) != 1 || keys[0] != c.key {
					t.Errorf("uploads with the keys %q and error %v, want one with %q", keys, err, c.key)
				}
			case err == nil || !strings.Contains(err.Error(), c.failure) || strings.Contains(err.Error(), "hidden"):
				t.Errorf("error = %v, want %q and no secret", err, c.failure)
			case len(keys) > 0 || errors.Is(err, ErrUnknown) || errors.Is(err, fs.ErrNotExist) && errors.As(err, new(credentialsError)):
				t.Errorf("%d uploads and error %v, want a definite failure without a request", len(keys), err)
			}
		})
	}
}

func TestBucket_Credentials(t *testing.T) {
	m := newAWSMock(t, false)
	const agent, credentials = "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_SHARED_CREDENTIALS_FILE"
	type env = map[string]string
	m.check(t, nil, map[string]awsCase{
		"none":                        {},
		"only another profile":        {variables: env{credentials: fileWith(t, "[other]\naws_access_key_id = k\n")}},
		"a profile without keys":      {variables: env{"AWS_CONFIG_FILE": fileWith(t, "[default]\nregion = r\n")}},
		"an agent":                    {variables: env{agent: m.URL + "/agent"}, key: "of-agent"},
		"keys precede an agent":       {variables: env{agent: m.URL + "/failing-agent", "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"}, key: "k"},
		"a failing agent":             {variables: env{agent: m.URL + "/failing-agent"}, failure: "no role is associated with this pod"},
		"an agent's token is gone":    {variables: env{agent: m.URL + "/agent", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/absent/token"}, failure: "/absent/token"},
		"an absent profile":           {variables: env{"AWS_PROFILE": "absent"}, failure: "the profile absent is in neither"},
		"half a key in a variable":    {variables: env{"AWS_ACCESS_KEY_ID": "k"}, failure: "the environment: it has an access key ID, but no secret key"},
		"half a key in the profile":   {variables: env{credentials: fileWith(t, "[default]\naws_access_key_id = k\n")}, failure: "the profile default: "},
		"a variable before a program": {variables: env{credentials: fileWith(t, "[default]\ncredential_process = TOKEN=hidden helper\n")}, failure: "runs without a shell"},
		"a malformed file":            {variables: env{credentials: fileWith(t, "[default]\naws_secret_access_key hidden\n")}, failure: "NAME = VALUE"},
	})
}

func TestBucket_WebIdentity(t *testing.T) {
	m := newAWSMock(t, false)
	type env = map[string]string
	services := fileWith(t, "[default]\nservices = own\nendpoint_url = "+m.URL+"\n[services own]\nsts =\n  endpoint_url = "+m.URL+"/sts\n")
	m.check(t, env{"AWS_WEB_IDENTITY_TOKEN_FILE": fileWith(t, "jwt"), "AWS_ROLE_ARN": "role"}, map[string]awsCase{
		"its own variable":  {variables: env{"AWS_ENDPOINT_URL_STS": m.URL + "/sts"}, key: "of-sts"},
		"in services":       {variables: env{"AWS_ENDPOINT_URL": "", "AWS_CONFIG_FILE": services}, key: "of-sts"},
		"a rejected token":  {variables: env{"AWS_ENDPOINT_URL_STS": m.URL + "/failing-sts"}, failure: "the role does not trust this issuer"},
		"an empty response": {variables: env{"AWS_ENDPOINT_URL_STS": m.URL + "/empty-sts"}, failure: "no complete credentials"},
		"not a URL":         {variables: env{"AWS_ENDPOINT_URL_STS": "me:hidden@127.0.0.1"}, failure: "must be a URL"},
	})
}

// Only an endpoint that is set for STS receives web identity tokens. This test sends no request.
func TestTokenService_Endpoint(t *testing.T) {
	for _, c := range []struct {
		variable, address string
		used              bool
	}{
		{"AWS_ENDPOINT_URL_S3", "https://minio.example", false},
		{"AWS_ENDPOINT_URL", "https://s3.eu-west-1.amazonaws.com", false},
		{"AWS_ENDPOINT_URL", "https://s3-proxy.example", false},
		{"AWS_ENDPOINT_URL_STS", "https://minio.example", true},
	} {
		isolate(t, map[string]string{c.variable: c.address})
		s, err := loadSettings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		service, err := s.tokenService(nil)
		if got := aws.ToString(service.Options().BaseEndpoint); err != nil || (got != "") != c.used {
			t.Errorf("%s=%s: the token service is %q (%v), want it to be used: %t", c.variable, c.address, got, err, c.used)
		}
	}
}

// The tokens of a single sign-on follow the same rule. This test sends no request.
func TestSSO_Endpoint(t *testing.T) {
	const address = "https://s3-proxy.example"
	for variable, want := range map[string][2]string{
		"AWS_ENDPOINT_URL":          {"", ""},
		"AWS_ENDPOINT_URL_SSO":      {address, ""},
		"AWS_ENDPOINT_URL_SSO_OIDC": {"", address},
	} {
		isolate(t, map[string]string{"AWS_ENDPOINT_URL": address, variable: address})
		s, err := loadSettings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		access := ssocreds.Options{Client: sso.New(sso.Options{BaseEndpoint: new(address)})}
		refresh := ssocreds.SSOTokenProviderOptions{Client: ssooidc.New(ssooidc.Options{BaseEndpoint: new(address)})}
		s.directSSO(&access)
		s.directSSORefresh(&refresh)
		got := [2]string{
			aws.ToString(access.Client.(*sso.Client).Options().BaseEndpoint),
			aws.ToString(refresh.Client.(*ssooidc.Client).Options().BaseEndpoint),
		}
		if got != want {
			t.Errorf("with %s, the access and refresh tokens go to %q, want %q", variable, got, want)
		}
	}
}

func TestBucket_CABundle(t *testing.T) {
	m := newAWSMock(t, true)
	type env = map[string]string
	bundle := fileWith(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.Certificate().Raw})))
	m.check(t, nil, map[string]awsCase{
		"no bundle":             {failure: "set AWS_CA_BUNDLE"},
		"in the variable":       {variables: env{"AWS_CA_BUNDLE": bundle}},
		"in the profile":        {variables: env{"AWS_CONFIG_FILE": fileWith(t, "[default]\nca_bundle = "+bundle+"\n")}},
		"for the token service": {variables: env{"AWS_CA_BUNDLE": bundle, "AWS_WEB_IDENTITY_TOKEN_FILE": fileWith(t, "jwt"), "AWS_ENDPOINT_URL_STS": m.URL}, key: "of-store"},
		"for a role":            {variables: env{"AWS_CA_BUNDLE": bundle, "AWS_CONFIG_FILE": fileWith(t, "[default]\nrole_arn = r\n"+keysOf("k"))}, key: "of-store.r.by-k"},
		"an absent file":        {variables: env{"AWS_CA_BUNDLE": "/absent/ca.pem"}, failure: "/absent/ca.pem"},
		"no certificate":        {variables: env{"AWS_CA_BUNDLE": fileWith(t, "text")}, failure: "no PEM certificate"},
	})
	newAWSMock(t, false).check(t, nil, map[string]awsCase{"unused without TLS": {variables: env{"AWS_CA_BUNDLE": "/absent/ca.pem"}}})
}
