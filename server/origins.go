package server

import (
	"fmt"
	"net/url"
	"strings"
)

// origins returns a setter that parses CORS origins and normalizes them to the form that browsers send.
func origins(to *[]string) func(string) error {
	return func(s string) error {
		if err := list(to)(s); err != nil {
			return err
		}
		for i, text := range *to {
			if text == "*" {
				continue
			}
			u, err := url.Parse(strings.TrimSuffix(text, "/"))
			if err != nil || u.Scheme == "" || u.Host == "" || *u != (url.URL{Scheme: u.Scheme, Host: u.Host}) {
				return fmt.Errorf("%q is not an origin like https://app.example, or *", text)
			}

			defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
			(*to)[i] = u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
		}
		return nil
	}
}
