package main

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
)

// A date is a whole day in local time, in each command that takes a time.
func TestPlainDates(t *testing.T) {
	local := cli.LocalTime
	cli.LocalTime = time.FixedZone("", 2*60*60)
	defer func() { cli.LocalTime = local }()
	n := account(t)
	for _, test := range []struct{ args, asks, says string }{
		{"state account-42 --at 2036-01-31", "2036-01-31T21:59:59.999999999Z", "--at 2036-01-31 is 2036-02-01T00:00:00+02:00, the end of the day in local time"},
		{"state account-42 --at 2036-01-31T09:30", "2036-01-31T07:30:00.000000000Z", "--at 2036-01-31T09:30 is 2036-01-31T09:30:00+02:00, in local time"},
		{"diff account-42 --to 2036-01-31", "2036-01-31T21:59:59.999999999Z", "the end of the day"},
		{"read --since 2006-01-31", "2006-01-30T22:00:00.000000000Z", "--since 2006-01-31 is 2006-01-31T00:00:00+02:00, the beginning of the day in local time"},
		{"read --until 2036-01-31", "2036-01-31T22:00:00.000000000Z", "the end of the day"},
		{"read --until 2036-01-31T00:00:00Z", "2036-01-31T00:00:00.000000000Z", ""},
	} {
		code, _, errs := n.run(t, "", strings.Fields(test.args)...)
		asked := n.Requests(url.QueryEscape(test.asks))
		if code != 0 || len(asked) == 0 || !strings.Contains(errs, test.says) || test.says == "" && errs != "" {
			t.Errorf("%s: exit %d, asks %q, says %q; want %q, %q", test.args, code, asked, errs, test.asks, test.says)
		}
	}
}
