package main

import (
	"io"
	"strings"
	"testing"

	"cairn/jepsen-lite/releases/refund"
)

func TestReport_Verdict(t *testing.T) {
	for name, c := range map[string]struct{ accepted, refused, during, invalid, want int }{
		"some refusals":             {30, 10, 100, 0, exitValid},
		"mostly refusals":           {10, 20, 100, 0, exitUnclear},
		"no release":                {0, 0, 100, 0, exitUnclear},
		"no concurrent command":     {30, 10, 0, 0, exitUnclear},
		"a violation":               {30, 10, 100, 1, exitInvalid},
		"a violation in a weak run": {0, 10, 0, 1, exitInvalid},
	} {
		r := report{out: io.Discard, counts: map[string]int{countAccepted: c.accepted, countRefused: c.refused, countDuring: c.during, countInvalid: c.invalid}}
		if got := r.conclude(); got != c.want {
			t.Errorf("%s: exit status = %d, want %d", name, got, c.want)
		}
	}
}

func TestScript_Judge(t *testing.T) {
	for _, c := range []struct {
		subject, reference string
		want               bool
	}{
		{"ok", "ok", false},
		{"rejected: insufficient funds", "rejected: insufficient funds", false},
		{"ok", "rejected: insufficient funds", true},
		{"error: not found", "error: not found", true}, // equal errors would hide a broken application
	} {
		s := newScript(&batch{report: &report{counts: map[string]int{}}}, 1, false)
		s.judge("withdraw", c.subject, c.reference)
		if got := s.failed(); got != c.want {
			t.Errorf("%q against %q: violation = %t, want %t", c.subject, c.reference, got, c.want)
		}
	}
}

func TestParse_RejectsBadArguments(t *testing.T) {
	for _, args := range []string{"-seeds 0", "-nodes -1", "-releases 1000", "-changes rename,paint", "-types Lost", "7"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("parse(%s) succeeded, want an error", args)
		}
	}
}

func TestPair_JudgesHistories(t *testing.T) {
	lax := refund.Version{Threshold: 50}
	careful := refund.Version{Threshold: 20}
	authorising := refund.Version{Threshold: 50, Authorises: true}
	removing := refund.Version{Threshold: 50, Removes: true}
	request := refund.Request{Amount: 30, Approval: refund.Rejected, Settlement: refund.Bounced}
	for _, c := range []struct {
		old, next                refund.Version
		history                  string
		mayEnd, nextMustContinue bool
	}{
		{careful, lax, "Reserved Rejected", true, false},
		{careful, lax, "Reserved Paid", false, true},
		{careful, lax, "Reserved Rejected Paid Bounced", false, false},
		{careful, lax, "Reserved Paid Paid Bounced", false, false},
		{authorising, lax, "Reserved Paid Bounced Authorised Voided", true, false},
		{authorising, lax, "Reserved Authorised Paid Bounced", false, false},
		{authorising, removing, "Reserved Authorised Paid Bounced", true, true},
	} {
		p := refund.Pair{Old: c.old, New: c.next}
		if got := p.Allows(request, strings.Fields(c.history)); got != c.mayEnd {
			t.Errorf("%+v allows %q = %t, want %t", p, c.history, got, c.mayEnd)
		}
		if got := p.MustContinue(c.next, request, strings.Fields(c.history)); got != c.nextMustContinue {
			t.Errorf("%+v must continue %q = %t, want %t", c.next, c.history, got, c.nextMustContinue)
		}
	}
}
