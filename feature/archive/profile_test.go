package archive

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	agentVariable       = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	configVariable      = "AWS_CONFIG_FILE"
	credentialsVariable = "AWS_SHARED_CREDENTIALS_FILE"
	tokenVariable       = "AWS_WEB_IDENTITY_TOKEN_FILE"
)

func keysOf(id string) string {
	return "aws_access_key_id = " + id + "\naws_secret_access_key = hidden\n"
}

// script returns the path of a new shell script with the given name.
func script(t *testing.T, name, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// printKeys is a script whose access key includes its first argument.
const printKeys = `printf '{"Version":1,"AccessKeyId":"of-program%s","SecretAccessKey":"hidden"}' "$1"`

// signedInHome returns a home directory with a cached sign-on token for the session or start URL "s".
func signedInHome(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	cache := filepath.Join(home, ".aws", "sso", "cache")
	if err := os.MkdirAll(cache, 0o700); err != nil {
		t.Fatal(err)
	}
	session := []byte(`{"accessToken":"hidden","region":"eu-west-1","expiresAt":"2999-01-01T00:00:00Z"}`)
	if err := os.WriteFile(filepath.Join(cache, fmt.Sprintf("%x.json", sha1.Sum([]byte("s")))), session, 0o600); err != nil {
		t.Fatal(err)
	}
	return home
}

// A profile has the meaning that it has in the AWS CLI.
func TestBucket_Profiles(t *testing.T) {
	m := newAWSMock(t, false)
	type env = map[string]string
	agent := m.URL + "/agent"
	profile := func(text string) string { return fileWith(t, "[profile p]\n"+text+"\n") }
	only := func(text string) env { return env{configVariable: profile(text)} }
	program := script(t, "keys", printKeys)
	spaced := script(t, "my keys", printKeys)
	token := fileWith(t, "hidden")
	const fromBase = "role_arn = r\nsource_profile = base\n[profile base]\n"

	home := signedInHome(t)
	sso := profile("sso_session = s\nsso_account_id = 1\nsso_role_name = r\n[sso-session s]\nsso_region = us-east-1\nsso_start_url = " + m.URL)

	m.check(t, env{"AWS_PROFILE": "p", "AWS_ENDPOINT_URL_STS": m.URL + "/sts", "AWS_ENDPOINT_URL_SSO": m.URL + "/sso"}, map[string]awsCase{
		"a role from a profile":         {variables: only(fromBase + keysOf("k")), key: "of-sts.r.by-k"},
		"a role from a role":            {variables: only(fromBase + "role_arn = q\nsource_profile = first\n[profile first]\n" + keysOf("k")), key: "of-sts.r.by-of-sts.q.by-k"},
		"a role from a program":         {variables: only(fromBase + "credential_process = " + program), key: "of-sts.r.by-of-program"},
		"a role from a token":           {variables: only("role_arn = r\nweb_identity_token_file = " + token), key: "of-sts"},
		"a role from an agent":          {variables: env{configVariable: profile("role_arn = r\ncredential_source = EcsContainer"), agentVariable: agent}, key: "of-sts.r.by-of-agent"},
		"a role from the instance":      {variables: only("role_arn = r\ncredential_source = Ec2InstanceMetadata"), failure: "set AWS_EC2_METADATA_DISABLED=false"},
		"a role beside keys":            {variables: only("role_arn = r\nsource_profile = p\n" + keysOf("k")), key: "of-sts.r.by-k"},
		"a role at the shared endpoint": {variables: env{configVariable: profile(fromBase + keysOf("k")), "AWS_ENDPOINT_URL_STS": ""}, key: "of-store.r.by-k"},
		"a rejected role":               {variables: env{configVariable: profile(fromBase + keysOf("k")), "AWS_ENDPOINT_URL_STS": m.URL + "/failing-sts"}, failure: "does not trust"},
		"an empty response for a role":  {variables: env{configVariable: profile(fromBase + keysOf("k")), "AWS_ENDPOINT_URL_STS": m.URL + "/empty-sts"}, failure: "no complete credentials"},
		"an empty sign-on response":     {variables: env{configVariable: sso, "HOME": home, "AWS_ENDPOINT_URL_SSO": m.URL + "/empty-sso"}, failure: "no complete credentials"},
		"a role without its source":     {variables: env{configVariable: profile("role_arn = r\nsource_profile = absent\n" + keysOf("k")), agentVariable: agent}, failure: "absent"},
		"single sign-on":                {variables: env{configVariable: sso, "HOME": home}, key: "of-sso"},

		"a mistyped profile with an agent": {variables: env{agentVariable: agent}, failure: "the profile p is in neither"},
		"a mistyped profile with a token":  {variables: env{tokenVariable: token}, failure: "the profile p is in neither"},
		"a failing program with an agent":  {variables: env{configVariable: profile("credential_process = false hidden"), agentVariable: agent}, failure: "credential_process false: exit status 1"},
		"a malformed agent URL":            {variables: env{configVariable: profile(""), agentVariable: "http://me:hidden@[::1"}, failure: "must be a URL"},

		"a program without arguments":   {variables: only("credential_process = " + program), key: "of-program"},
		"a quoted program":              {variables: only(`credential_process = "` + spaced + `"`), key: "of-program"},
		"a quoted program with a word":  {variables: only(`credential_process = "` + spaced + `" -a`), key: "of-program-a"},
		"a quoted program and argument": {variables: only(`credential_process = "` + spaced + `" "-a"`), key: "of-program-a"},

		"a malformed configuration file": {variables: only("aws_secret_access_key hidden"), failure: "file is neither [SECTION] nor NAME = VALUE"},
		"a malformed indented line":      {variables: only("region = r\n  aws_secret_access_key hidden"), failure: "NAME = VALUE"},
		"a program's malformed output":   {variables: only("credential_process = echo hidden"), failure: "must print a JSON object"},
		"the same for a role":            {variables: only(fromBase + "credential_process = echo hidden"), failure: "must print a JSON object"},
		"a program's incomplete output":  {variables: only(`credential_process = echo {"SecretAccessKey":"hidden"}`), failure: "no AccessKeyId"},
	})
}

// Cairn does not select the source of 'aws login' itself. It must leave it to the SDK, and never sign as the container's role instead.
func TestBucket_SourceOfTheSDK(t *testing.T) {
	m := newAWSMock(t, false)
	type env = map[string]string
	cacheWith := func(expiry string) string {
		dir := t.TempDir()
		token := `{"accessToken":{"accessKeyId":"of-login","secretAccessKey":"hidden","sessionToken":"hidden","accountId":"1","expiresAt":"` + expiry + `"},` +
			`"tokenType":"aws_sigv4","refreshToken":"hidden","identityToken":"hidden","clientId":"c","dpopKey":` + fmt.Sprintf("%q", newKeyPEM(t)) + `}`
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte("s")))), []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	const cache, login = "AWS_LOGIN_CACHE_DIRECTORY", "[default]\nlogin_session = s\n"
	common := env{configVariable: fileWith(t, login), cache: cacheWith("2999-01-01T00:00:00Z"), agentVariable: m.URL + "/agent"}
	common["AWS_ENDPOINT_URL_SIGNIN"] = m.URL + "/absent"
	m.check(t, common, map[string]awsCase{
		"beside an agent":          {key: "of-login"},
		"alone":                    {variables: env{agentVariable: ""}, key: "of-login"},
		"not logged in":            {variables: env{cache: t.TempDir()}, failure: "the profile default"},
		"a rejected profile":       {variables: env{configVariable: fileWith(t, login+"retry_mode = legacy\n")}, failure: "the profile default"},
		"a rejected variable":      {variables: env{"AWS_RETRY_MODE": "legacy"}, failure: "the profile default"},
		"a failed refresh":         {variables: env{cache: cacheWith("2001-01-01T00:00:00Z")}, failure: "StatusCode: 404"},
		"a profile with no source": {variables: env{configVariable: fileWith(t, "[default]\nregion = r\n")}, key: "of-agent"},
	})
}

func newKeyPEM(t *testing.T) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}

// These settings work with release 0.9, although the SDK's default chain rejects them or chooses another identity.
func TestBucket_SettingsOfEarlierReleases(t *testing.T) {
	m := newAWSMock(t, false)
	type env = map[string]string
	agent := m.URL + "/agent"
	byDefault := func(text string) string { return fileWith(t, "[default]\n"+text+"\n") }
	withKeys := func(variables env) env {
		variables["AWS_ACCESS_KEY_ID"] = "k"
		variables["AWS_SECRET_ACCESS_KEY"] = "hidden"
		return variables
	}
	token := fileWith(t, "hidden")
	m.check(t, env{"AWS_ENDPOINT_URL_STS": m.URL + "/sts"}, map[string]awsCase{
		"stored keys precede a token":      {variables: env{credentialsVariable: byDefault(keysOf("k")), tokenVariable: token, "AWS_ROLE_ARN": "r"}, key: "k"},
		"a token precedes a role":          {variables: env{configVariable: byDefault("role_arn = r\nsource_profile = b\n[profile b]\n" + keysOf("k")), tokenVariable: token}, key: "of-sts"},
		"keys need no profile":             {variables: withKeys(env{"AWS_PROFILE": "absent"}), key: "k"},
		"keys ignore a malformed file":     {variables: withKeys(env{credentialsVariable: byDefault("hidden")}), key: "k"},
		"no default profile":               {variables: env{"AWS_PROFILE": "default", agentVariable: agent}, key: "of-agent"},
		"AWS_DEFAULT_PROFILE is ignored":   {variables: env{"AWS_DEFAULT_PROFILE": "b", credentialsVariable: byDefault(keysOf("k") + "[b]\n" + keysOf("b"))}, key: "k"},
		"half a key and an agent":          {variables: env{"AWS_ACCESS_KEY_ID": "k", agentVariable: agent}, key: "of-agent"},
		"an unreadable file and an agent":  {variables: env{credentialsVariable: t.TempDir(), agentVariable: agent}, key: "of-agent"},
		"legacy retries with keys":         {variables: withKeys(env{"AWS_RETRY_MODE": "legacy"}), key: "k"},
		"legacy retries with a token":      {variables: env{"AWS_RETRY_MODE": "legacy", tokenVariable: token}, key: "of-sts"},
		"legacy retries with an agent":     {variables: env{"AWS_RETRY_MODE": "legacy", configVariable: byDefault("retry_mode = legacy"), agentVariable: agent}, key: "of-agent"},
		"legacy retries with stored keys":  {variables: env{configVariable: byDefault("retry_mode = legacy"), credentialsVariable: byDefault(keysOf("k"))}, key: "k"},
		"a missing CA bundle and an agent": {variables: env{"AWS_CA_BUNDLE": "/absent/ca.pem", agentVariable: agent}, key: "of-agent"},
		"a lone quote":                     {variables: env{credentialsVariable: byDefault(keysOf("k") + "note = '")}, key: "k"},
		"a byte order mark":                {variables: env{credentialsVariable: fileWith(t, "\ufeff[default]\n"+keysOf("k"))}, key: "k"},
		"a program without a version":      {variables: env{configVariable: byDefault(`credential_process = echo {"AccessKeyId":"k","SecretAccessKey":"s"}`)}, key: "k"},
		"no shell expands an argument":     {variables: env{configVariable: byDefault("credential_process = " + script(t, "keys", printKeys) + " $HOME")}, key: "of-program$HOME"},
	})
}

// Release 0.9 signs in with these profiles, although the SDK rejects them.
func TestBucket_SignOnOfEarlierReleases(t *testing.T) {
	m := newAWSMock(t, false)
	type env = map[string]string
	profile := func(text string) string {
		return fileWith(t, "[default]\nsso_account_id = 1\nsso_role_name = r\n"+text+"\n")
	}
	const session = "sso_session = s\n[sso-session s]\nsso_region = us-east-1\nsso_start_url = u"
	m.check(t, env{"HOME": signedInHome(t), "AWS_ENDPOINT_URL_SSO": m.URL + "/sso", agentVariable: m.URL + "/agent"}, map[string]awsCase{
		"legacy retries":         {variables: env{configVariable: profile("retry_mode = legacy\n" + session)}, key: "of-sso"},
		"the same in a variable": {variables: env{configVariable: profile(session), "AWS_RETRY_MODE": "legacy"}, key: "of-sso"},
		"no session section":     {variables: env{configVariable: profile("sso_session = s\nsso_region = us-east-1")}, key: "of-sso"},
		"the token's region":     {variables: env{configVariable: profile("sso_start_url = s")}, key: "of-sso"},
		"a missing CA bundle":    {variables: env{configVariable: profile(session), "AWS_CA_BUNDLE": "/absent/ca.pem"}, key: "of-sso"},
		"no token":               {variables: env{configVariable: profile("sso_session = other")}, failure: "aws sso login"},
		"conflicting regions":    {variables: env{configVariable: profile("sso_region = eu-west-1\n" + session)}, failure: "must match"},
		"a role is not skipped":  {variables: env{configVariable: profile("retry_mode = legacy\nrole_arn = r\n" + session)}, failure: "the profile default"},
	})
}

// This test sends no request.
func TestSettings_Region(t *testing.T) {
	for name, c := range map[string]struct{ variable, config, credentials string }{
		"in the variable":          {"wanted", "[default]\nregion = other\n", ""},
		"in [profile default]":     {"", "[profile default]\nregion = wanted\n", ""},
		"in the credentials file":  {"", "", "[default]\nregion = wanted\n"},
		"in both files, as in 0.9": {"", "[default]\nregion = wanted\n", "[default]\nregion = other\n"},
	} {
		isolate(t, map[string]string{"AWS_REGION": "", "AWS_DEFAULT_REGION": c.variable, configVariable: fileWith(t, c.config), credentialsVariable: fileWith(t, c.credentials)})
		if _, o, err := readSettings(); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if o.Region != "wanted" {
			t.Errorf("%s: the region is %q, want %q", name, o.Region, "wanted")
		}
	}
}

// A missing profile never sends the requests for a private store to Amazon. This test sends no request.
func TestSettings_MissingProfileMayHaveEndpoint(t *testing.T) {
	const private = "[profile private]\nendpoint_url = http://127.0.0.1:1\n"
	for config, isRejected := range map[string]bool{private: true, "[profile other]\nregion = r\n": false} {
		isolate(t, map[string]string{"AWS_PROFILE": "mistyped", configVariable: fileWith(t, config), "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"})
		if _, _, err := readSettings(); (err != nil) != isRejected {
			t.Errorf("with %q: error = %v, want one: %t", config, err, isRejected)
		}
	}

	// An agent may write the profile after the node has started.
	for added, isRejected := range map[string]bool{private: true, "[profile private]\n": false} {
		isolate(t, map[string]string{"AWS_PROFILE": "private"})
		_, o, err := readSettings()
		if err != nil {
			t.Fatal(err)
		}
		t.Setenv(configVariable, fileWith(t, added+keysOf("k")))
		if _, err := o.Creds.GetWithContext(nil); (err != nil) != isRejected {
			t.Errorf("after adding %q: error = %v, want one: %t", added, err, isRejected)
		}
	}
}

func TestAllowsMetadata_OnlyOnRequest(t *testing.T) {
	for disabled, want := range map[string]bool{"": false, "true": false, "false": true} {
		if got := allowsMetadata(disabled); got != want {
			t.Errorf("AWS_EC2_METADATA_DISABLED=%q allows the service: %t, want %t", disabled, got, want)
		}
	}
}

// checkAgent sends no request, and looks up no name for an IP address.
func TestCheckAgent(t *testing.T) {
	for address, isAllowed := range map[string]bool{"http://127.0.0.1/a": true, "https://192.0.2.1/a": true, "http://192.0.2.1/a": false} {
		if err := checkAgent(t.Context(), address); (err == nil) != isAllowed {
			t.Errorf("%s: error = %v, want it to be allowed: %t", address, err, isAllowed)
		}
	}
}

// A program runs again when its credentials are about to expire or have been rejected, not for each request.
func TestBucket_RerunsProgramOnlyWhenNeeded(t *testing.T) {
	for expiration, wantRuns := range map[string][]int{"null": {1, 1, 1, 2}, `"2999-01-01T00:00:00Z"`: {1, 1, 1, 2}, `"2001-01-01T00:00:00Z"`: {1, 2, 3, 4}} {
		var requests atomic.Int32
		b := serveBucket(t, func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) == 3 {
				refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
			}
		})
		tally := fileWith(t, "")
		program := script(t, "keys", `echo >>"$1"; echo '{"AccessKeyId":"k","SecretAccessKey":"s","Expiration":`+expiration+`}'`)
		t.Setenv(configVariable, fileWith(t, "[default]\ncredential_process = "+program+" "+tally+"\n"))
		var runs []int
		for i := range wantRuns {
			if err := b.Put(t.Context(), "a", strings.NewReader(""), false); (err != nil) != (i == 2) {
				t.Fatalf("request %d: error = %v, want one only for the third", i+1, err)
			}
			lines, err := os.ReadFile(tally)
			if err != nil {
				t.Fatal(err)
			}
			runs = append(runs, len(lines))
		}
		if !slices.Equal(runs, wantRuns) {
			t.Errorf("with the expiration %s: runs after each request = %v, want %v", expiration, runs, wantRuns)
		}
	}
}

// A source that hangs fails the attempt, with an error that names it.
func TestCredentialCache_Deadline(t *testing.T) {
	m := newAWSMock(t, false)
	program := script(t, "hangs", "sleep 100; true") // the child keeps the output open
	for source, variables := range map[string]map[string]string{
		"the profile default":  {configVariable: fileWith(t, "[default]\ncredential_process = "+program+" a\n")},
		"the container's role": {agentVariable: m.URL + "/hanging-agent"},
	} {
		isolate(t, variables)
		_, err := (&credentialCache{timeout: 100 * time.Millisecond}).Retrieve()
		if want := source + " has supplied none within 100ms"; err == nil || !strings.Contains(err.Error(), want) || mayArrive(err) {
			t.Errorf("error = %v, want the definite failure %q", err, want)
		}
	}
}

// A request that has waited for a renewal that hung gets its error, and does not start another at once.
func TestCredentialCache_SharesHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isolate(t, map[string]string{configVariable: fileWith(t, "[default]\ncredential_process = true\n")})
		cache := &credentialCache{timeout: 0} // the deadline passes before the program starts
		_, hang := cache.Retrieve()
		t.Setenv(configVariable, fileWith(t, "[default]\n"+keysOf("k")))
		if _, err := cache.Retrieve(); hang == nil || !errors.Is(err, hang) {
			t.Errorf("the next error = %v, want that of the hang: %v", err, hang)
		}
		time.Sleep(hangKept)
		if value, err := cache.Retrieve(); err != nil || value.AccessKeyID != "k" {
			t.Errorf("after the pause, the key is %q (%v), want k", value.AccessKeyID, err)
		}
	})
}
