package removals

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/removed"
	"cairn/httpapi/request"
)

const pathExpiry = "/v1/expiry/{category}"

// setExpiry handles PUT /v1/expiry/{category}.
func (s *Service) setExpiry(x *request.Exchange) error {
	category, err := pathCategory(x)
	if err != nil {
		return err
	}
	p := x.Params()
	dry, text := p.Flag("dry_run"), ""
	if p.Err != nil {
		return p.Err
	}
	if err := x.Body.ReadMember("after", func(d *event.Decoder) error { return d.Text(&text) }); err != nil {
		return err
	}
	after, err := event.ParseExpiry(text)
	if err != nil {
		return request.RequestError(err)
	}
	c, err := removal.ExpiryCommand(category, after)
	if err != nil {
		return request.RequestError(err)
	}
	_, isShared := removed.SharedCategory(category)
	if !isShared {
		if err := warnOfLiteral(x, category); err != nil {
			return err
		}
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionDeletions {
		return &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}
	if version := s.Reads.ClusterVersion(); isShared && version < event.ClusterVersionSharedExpiry {
		return &fsm.RefusedError{Reason: fsm.TooOldToShareExpiry(version)}
	}
	rule := s.Reads.Expiry().RuleAfter(category, after)
	if dry {
		rule.Set = 0
	} else {
		if _, err := s.Commit(ctx, c); err != nil {
			return s.ChangeError(err)
		}
		rule, _ = s.Reads.Expiry().Rule(category) // zero if another request has already removed the rule
		rule.Category, rule.After = category, cmp.Or(rule.After, after)
	}
	return s.answerRule(ctx, x, rule)
}

// repeatExpiry responds to a repeated call with the category's current rule.
func (s *Service) repeatExpiry(x *request.Exchange, _ request.Earlier) error {
	category, err := pathCategory(x)
	if err != nil {
		return err
	}
	rule, ok := s.Reads.Expiry().Rule(category)
	if !ok {
		return request.Problemf(api.CodeNotFound, "category %q has no expiry rule", category)
	}
	return s.answerRule(x.Within(request.ClusterTimeout), x, rule)
}

// answerRule responds with a rule and the number of streams that it expires.
func (s *Service) answerRule(ctx context.Context, x *request.Exchange, rule removed.ExpiryRule) error {
	x.SetPosition(s.Applied())
	answer, err := s.remover.ExpiryRule(ctx, rule, removal.CountingTime)
	if err != nil {
		return err
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

// warnOfLiteral adds a warning to the response if category resembles a pattern. A category such as "*.session" has always
// been taken literally, so the warning names the rule for all tenants.
func warnOfLiteral(x *request.Exchange, category string) error {
	warning, err := x.LiteralWarning(event.Query{Category: category}, nil)
	if warning == "" {
		return err
	}
	if _, ok := removed.SharedCategory(category + "-*"); ok {
		warning += fmt.Sprintf(", or cover all tenants with %+q", category+"-*")
	}
	x.Header().Set(request.HeaderWarning, warning)
	return err
}

// endExpiry handles DELETE /v1/expiry/{category}.
func (s *Service) endExpiry(x *request.Exchange) error {
	category, err := pathCategory(x)
	if err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	if _, ok := s.Reads.Expiry().Rule(category); !ok {
		return request.Problemf(api.CodeNotFound, "category %q has no expiry rule", category)
	}
	return s.AnswerChange(ctx, x, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: category})
}

// listExpiry handles GET /v1/expiry.
func (s *Service) listExpiry(x *request.Exchange) error {
	p := x.Params()
	after, limit, brief := p.Text("after"), p.ListLimit(), p.Flag("brief")
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	x.SetPosition(s.Applied()) // read the position first, because the counts may not reflect later events
	expiry := s.Reads.Expiry()
	rules := slices.DeleteFunc(expiry.Rules(), func(r removed.ExpiryRule) bool { return r.Category <= after })
	answer := api.Expiry{Held: expiry.StoppedByRestore(), Space: []api.ExpirySpace{}}
	if !brief {
		var err error
		if answer.Space, err = s.remover.HeldSpace(ctx); err != nil {
			return err
		}
	}
	describe := func(rule removed.ExpiryRule) (api.ExpiryRule, error) {
		if brief {
			return api.ExpiryRule{Category: rule.Category, After: event.FormatExpiry(rule.After), More: true}, nil
		}
		return s.remover.ExpiryRule(ctx, rule, removal.CountingTime/time.Duration(len(rules)))
	}
	return x.AnswerList(answer, limit, func(add request.AddItem) error {
		for _, rule := range rules {
			described, err := describe(rule)
			if err == nil {
				err = add(&described, rule.Category)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// pathCategory returns the validated stream category from the URL path.
func pathCategory(x *request.Exchange) (string, error) {
	category, err := x.PathText("category")
	if err == nil {
		err = event.CheckStreamName(category)
	}
	if err != nil {
		return "", request.RequestError(err)
	}
	return category, nil
}
