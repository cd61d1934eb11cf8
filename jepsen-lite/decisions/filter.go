package decisions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cairn/client"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/proxy"
	"cairn/jepsen-lite/workload"
)

// The applications send their requests through a proxy, whose filter injects the faults that were planned for each call.
// The filter finds the call of an append by a tag of its events, which contains text such as "call12try0". It finds the
// call of a read by the application's language and the name of the ledger.

// reader identifies the calls that a read request may belong to.
type reader struct{ language, ledger string }

var (
	tryPattern    = regexp.MustCompile(history.NoteTag + `call(\d+)try(\d+)`)
	ledgerPattern = regexp.MustCompile(`account\d+x\d*`)

	errInjected = errors.New("injected connection failure")
)

// filter passes each request of an application to the call that it belongs to.
func (d *Workload) filter(language string) proxy.Filter {
	return func(ctx context.Context, r *proxy.Request) (*proxy.Response, error) {
		text := r.Target + " " + string(r.Body)
		if strings.Contains(text, history.HoldExpired) || strings.Contains(text, "cancel_timers") {
			return d.filterTimeout(ctx, r)
		}
		match := tryPattern.FindStringSubmatch(text)
		if match != nil {
			number, _ := strconv.Atoi(match[1]) // the pattern matches only digits
			try, _ := strconv.Atoi(match[2])
			if c, ok := d.writing.Load(number); ok {
				return c.(*call).filterAppend(ctx, r, try)
			}
		} else if c, ok := d.reading.Load(reader{language, ledgerPattern.FindString(text)}); ok {
			return c.(*call).filterRead(ctx, r, text)
		}
		return r.Send(ctx)
	}
}

// filterTimeout loses the response to every seventh request that sets, cancels or performs the timeout of a hold.
func (d *Workload) filterTimeout(ctx context.Context, r *proxy.Request) (*proxy.Response, error) {
	response, err := r.Send(ctx)
	if d.timeoutWrites.Add(1)%7 == 0 {
		return nil, errInjected
	}
	return response, err
}

func (c *call) noteFault(fault string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.record.Faults, fault) {
		c.record.Faults = append(c.record.Faults, fault)
	}
}

// filterRead shortens pages, as a node does if the events are large.
func (c *call) filterRead(ctx context.Context, r *proxy.Request, text string) (*proxy.Response, error) {
	c.mu.Lock()
	c.reads++
	second := c.reads == 2
	c.mu.Unlock()
	if second {
		c.act(ctx, c.inRead)
	}
	const fullPage = "limit=1000"
	if c.pageSize > 0 {
		limit := "limit=" + strconv.Itoa(c.pageSize)
		r.Target = strings.Replace(r.Target, fullPage, limit, 1)
		r.Body = bytes.Replace(r.Body, []byte(fullPage), []byte(limit), 1)
	}

	response, err := r.Send(ctx)
	if err == nil && strings.Contains(text, fullPage) {
		if bytes.Contains(response.Body, []byte(`"next":"`)) {
			c.noteFault(history.SplitRead)
		}
		if strings.Contains(text, "consistency=local") {
			c.noteFault(history.LocalRead)
		}
	}
	return response, err
}

// filterAppend injects the faults of an append. The first request may be held back for deliver, or lose its response. In an
// outage, the third and later ones are answered as unavailable. It records the responses that it passes on from a node.
func (c *call) filterAppend(ctx context.Context, r *proxy.Request, try int) (*proxy.Response, error) {
	c.mu.Lock()
	c.appends++
	attempt := c.appends
	if attempt == 1 && c.delay {
		c.held = r
	}
	c.mu.Unlock()
	switch {
	case attempt == 1 && (c.delay || c.lose):
		if c.lose && codeOf(r.Send(ctx)) == history.Accepted {
			c.noteFault(history.LostResponse)
		}
		c.act(ctx, c.inAppend)
		if c.number%7 == 0 { // the client times out instead of seeing a broken connection
			waiting, cancel := context.WithTimeout(ctx, 2*history.DecisionAttemptTimeout)
			defer cancel()
			<-waiting.Done()
		}
		return nil, errInjected
	case attempt > 2 && c.outage:
		return r.Unavailable(), nil
	}

	response, err := r.Send(ctx)
	if c.early {
		c.deliver(ctx)
	}
	code := codeOf(response, err)
	if code != "" && ctx.Err() == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.record.Tries[try].Responses = append(c.record.Tries[try].Responses, code)
	}
	return response, err
}

// deliver sends the delayed append, if there is one.
func (c *call) deliver(ctx context.Context) {
	c.mu.Lock()
	held := c.held
	retried := c.appends > 1
	c.held = nil
	c.mu.Unlock()
	if held == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), workload.AttemptTimeout)
	defer cancel()
	if history.Conclusive(codeOf(held.Send(ctx))) && retried {
		c.noteFault(history.DelayedRequest)
	}
}

// codeOf returns the problem code of the response to an append, history.Accepted, or "" if there is no valid response.
func codeOf(r *proxy.Response, err error) string {
	var body struct {
		Type string
		Last uint64 `json:"last_position"`
	}
	if err == nil && json.Unmarshal(r.Body, &body) == nil && body.Type == "" && body.Last > 0 {
		return history.Accepted
	}
	return strings.TrimPrefix(body.Type, client.CodePrefix)
}
