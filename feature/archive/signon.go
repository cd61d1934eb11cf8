package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/service/sso"
	"github.com/aws/smithy-go/middleware"
	"gopkg.in/ini.v1"
)

// signOn has the settings that suffice for a single sign-on with a cached token. Earlier releases need no others, whereas the
// SDK also requires a complete [sso-session] section, and rejects unrelated settings such as retry_mode = legacy.
type signOn struct {
	account, role string
	cacheKey      string // the name of the session, or else the start URL
	region        string // "" selects the token's
}

// readSignOn returns nil unless the sections of a profile describe an unambiguous sign-on, and no other identity.
func readSignOn(configFile *ini.File, sections []*ini.Section) *signOn {
	get := func(key string) (value string) {
		for _, s := range sections {
			value = cmp.Or(value, s.Key(key).String())
		}
		return value
	}
	session := configFile.Section("sso-session " + get("sso_session"))
	conflicts := func(key string) bool {
		inSession := session.Key(key).String()
		return inSession != "" && get(key) != "" && inSession != get(key)
	}
	o := &signOn{
		account:  get("sso_account_id"),
		role:     get("sso_role_name"),
		cacheKey: cmp.Or(get("sso_session"), get("sso_start_url")),
		region:   cmp.Or(session.Key("sso_region").String(), get("sso_region")),
	}
	isComplete := o.account != "" && o.role != "" && o.cacheKey != ""
	isAmbiguous := conflicts("sso_region") || conflicts("sso_start_url")
	hasOtherIdentity := cmp.Or(get("role_arn"), get("aws_access_key_id"), get("aws_secret_access_key")) != ""
	if !isComplete || isAmbiguous || hasOtherIdentity {
		return nil
	}
	return o
}

// fromSignOn exchanges the cached token for credentials. It does not refresh the token.
func (s *settings) fromSignOn(ctx context.Context) (aws.Credentials, error) {
	client, err := s.httpClient()
	if err != nil {
		return aws.Credentials{}, err
	}
	o := s.profile.signOn
	region, err := tokenRegion(o.cacheKey)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("read the token that 'aws sso login' stores: %w", err)
	}
	options := sso.Options{Region: cmp.Or(o.region, region), HTTPClient: client, APIOptions: []func(*middleware.Stack) error{rejectIncomplete}}
	if address, shared, _ := s.endpoint("sso"); address != "" && !shared { // an error leaves Amazon's endpoint, as in directSSO
		options.BaseEndpoint = &address
	}
	return ssocreds.New(sso.New(options), o.account, o.role, o.cacheKey).Retrieve(ctx)
}

// tokenRegion returns the region that has issued a cached token, or "" if its file names none.
func tokenRegion(cacheKey string) (string, error) {
	path, err := ssocreds.StandardCachedTokenFilepath(cacheKey)
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	var token struct{ Region string }
	err = json.Unmarshal(text, &token)
	return token.Region, err
}
