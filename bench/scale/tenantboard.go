package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
	"cairn/fsm/access"
)

const (
	choresPerTenant = 10
	timersPerTenant = 4
	// For every tenantsPerUnit tenants there are one finished erasure, one superseded definition and pagesPerUnit live pages.
	tenantsPerUnit = 50
	pagesPerUnit   = 20

	setupClients = 32
	statusPoll   = 50 * time.Millisecond

	sessionLifetime = time.Second // of the active tenant
)

// The first two definitions are those of docs/tenants.md in release 0.8. Each past release changes the constant in the third.
const (
	choresDefinition = `{"match":{"types":["ChoreAdded","ChoreDone"]},"indexes":{"by_title":["tenant","nocase(title)"]},"when":{
		"ChoreAdded":"{'tenant': event.stream.split('.')[0], 'title': event.data.title, 'open': true}","ChoreDone":"{'open': false}"}}`
	tagGuardDefinition = `{"key":"event.stream.matches('^[^.-]+[.]') ? event.stream.split('.')[0] + '.' : null","when":{"*":"{}"},
		"guards":{"*":[{"rule":"event.tags.all(t, t.substring(t.indexOf(':') + 1).startsWith(event.stream.split('.')[0] + '.'))",
		"message":"a tag belongs to another tenant"}]}}`
	totalsDefinition = `{"match":{"types":["ChoreAdded","ChoreDone"]},"key":"event.stream.split('.')[0] + '.'","init":{"open":0,"points":0},
		"when":{"ChoreAdded":"{'open': state.open + 1}","ChoreDone":"{'open': state.open - 1, 'points': state.points + %d}"}}`

	titleSchema = `{"schema":{"type":"object","properties":{"title":{"type":"string"}},"required":["title"]}}`
)

// board is the tenant application at one size, on one node. Only one board is measured at a time.
type board struct {
	binary     string
	tenants    int
	node       *local.Node
	secretFile string
	http       *http.Client

	admin   string   // an administrator's token
	tokens  []string // by tenant
	results [len(actionNames)]result
}

func newBoard(name, binary string, tenants int, dir string) (*board, error) {
	node, err := local.NewNode(name, dir, dir)
	if err != nil {
		return nil, err
	}
	return &board{
		binary: binary, tenants: tenants, node: node, secretFile: filepath.Join(dir, name+".secret"), tokens: make([]string, tenants),
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: tenants + setupClients}},
	}, nil
}

func (b *board) String() string {
	return fmt.Sprintf("%s, %s tenants", b.binary, measure.Count(b.tenants))
}

func (b *board) units() int { return max(1, b.tenants/tenantsPerUnit) }

func tenantID(tenant int) string { return fmt.Sprintf("t%d", tenant) }

// start starts the node and waits until it is ready. The caller must call stop, even after an error.
func (b *board) start(ctx context.Context) error { return b.startWith(ctx, "-scrub-rate", "0") }

func (b *board) startWith(ctx context.Context, flags ...string) error {
	nodes := []*local.Node{b.node}
	arguments := append(b.node.Arguments(nodes), "-auth", "-secret-file", b.secretFile)
	if err := b.node.Start(b.binary, append(arguments, flags...)...); err != nil {
		return err
	}
	return local.Await(ctx, readyLimit, nodes, func(ctx context.Context) error { return local.Ready(ctx, nodes) })
}

func (b *board) stop(signal syscall.Signal) {
	b.http.CloseIdleConnections()
	local.End(signal, b.node)
}

// call is one request. Any status but 2xx is a *statusError.
type call struct {
	token, method, path, body string
	key                       string // the idempotency key, if any
}

type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d, %.300q", e.status, e.body) }

// do sends a request, and decodes the response into result unless that is nil.
func (b *board) do(ctx context.Context, c call, result any) error {
	r, err := http.NewRequestWithContext(ctx, c.method, "http://"+b.node.Client+c.path, strings.NewReader(c.body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+c.token)
	r.Header.Set("Accept", "application/json")
	if c.method != "GET" {
		r.Header.Set("Content-Type", "application/json")
	}
	if c.key != "" {
		r.Header.Set("Idempotency-Key", c.key)
	}
	response, err := b.http.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = &statusError{response.StatusCode, string(body)}
	}
	if err == nil && result != nil {
		err = json.Unmarshal(body, result)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.method, c.path, err)
	}
	return nil
}

func (b *board) asAdmin(ctx context.Context, method, path, body string, result any) error {
	return b.do(ctx, call{token: b.admin, method: method, path: path, body: body}, result)
}

func (b *board) appendEvents(ctx context.Context, token string, events ...string) error {
	return b.do(ctx, call{token: token, method: "POST", path: "/v1/append", body: `{"events":[` + strings.Join(events, ",") + `]}`}, nil)
}

// choreEvent returns an event of a chore's stream.
func choreEvent(id string, chore int, typ string) string {
	return fmt.Sprintf(`{"stream":"%s.chore-%d","type":%q,"tags":["chore:%[1]s.%[2]d"],"data":{"title":"Chore %[2]d"}}`, id, chore, typ)
}

// until polls until check reports completion or fails.
func until(ctx context.Context, check func() (done bool, err error)) error {
	for {
		if done, err := check(); done || err != nil {
			return err
		}
		if err := measure.Sleep(ctx, statusPoll); err != nil {
			return err
		}
	}
}

type step func(context.Context) error

// inSequence performs steps until one fails.
func inSequence(ctx context.Context, steps ...step) error {
	for _, do := range steps {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// inParallel calls do for each number below n.
func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(setupClients)
	for i := range n {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}

// build fills b.dirWithoutRules and b.builtDir. The history comes first, because releases and erasures are fastest on a short log.
func (b *board) build(ctx context.Context) error {
	secret := rand.Text() + rand.Text()
	if err := os.WriteFile(b.secretFile, []byte(secret), 0o600); err != nil {
		return err
	}
	signIn := func(ctx context.Context) error { return b.createAdmin(ctx, secret) }
	err := inSequence(ctx, b.start, signIn, b.addReleases, b.addErasures, b.addTenants, b.addTimers, b.catchUp)
	b.stop(syscall.SIGTERM)
	if err != nil {
		return err
	}
	if err := copyDir(ctx, b.node.Dir, b.dirWithoutRules()); err != nil {
		return err
	}

	err = inSequence(ctx, b.start, b.addRules, b.catchUp)
	b.stop(syscall.SIGTERM)
	if err != nil {
		return err
	}
	return os.Rename(b.node.Dir, b.builtDir())
}

func (b *board) builtDir() string { return b.node.Dir + ".built" }

// dirWithoutRules holds the application before it gets its expiry rules.
func (b *board) dirWithoutRules() string { return b.node.Dir + ".without-rules" }

func copyDir(ctx context.Context, from, to string) error {
	if out, err := exec.CommandContext(ctx, "cp", "-a", from, to).CombinedOutput(); err != nil { // keeps hard links
		return fmt.Errorf("copy the data: %w: %s", err, out)
	}
	return nil
}

// onCopy performs steps on a fresh copy of a data directory. The first one must start the node.
func (b *board) onCopy(ctx context.Context, dir string, steps ...step) error {
	if err := copyDir(ctx, dir, b.node.Dir); err != nil {
		return err
	}
	err := inSequence(ctx, steps...)
	b.stop(syscall.SIGKILL)
	if err != nil && !errors.Is(err, errOver) {
		return err // the data may explain the failure
	}
	return cmp.Or(os.RemoveAll(b.node.Dir), err)
}

func (b *board) createAdmin(ctx context.Context, secret string) error {
	operator, err := access.NewOperator([]byte(secret))
	if err != nil {
		return err
	}
	// A new cluster rejects tokens until it has raised its version.
	return local.Await(ctx, readyLimit, []*local.Node{b.node}, func(ctx context.Context) (err error) {
		b.admin, err = b.createToken(ctx, operator.Token(time.Now()), `{"name":"admin","admin":true}`)
		return err
	})
}

func (b *board) createToken(ctx context.Context, by, body string) (string, error) {
	var created struct{ Token string }
	err := b.do(ctx, call{token: by, method: "POST", path: "/v1/tokens", body: body}, &created)
	return created.Token, err
}

func releaseStep(kind, name string, number int, definition string) string {
	if number == 0 {
		return fmt.Sprintf(`{"kind":%q,"name":%q,"definition":%s}`, kind, name, definition)
	}
	return fmt.Sprintf(`{"kind":%q,"name":%q,"number":%d,"definition":%s}`, kind, name, number, definition)
}

// release stages a release and waits until it is active.
func (b *board) release(ctx context.Context, steps ...string) error {
	var release struct {
		ID            uint64
		State, Reason string
	}
	if err := b.asAdmin(ctx, "POST", "/v1/releases", `{"steps":[`+strings.Join(steps, ",")+`]}`, &release); err != nil {
		return err
	}
	return until(ctx, func() (bool, error) {
		err := b.asAdmin(ctx, "GET", fmt.Sprintf("/v1/releases/%d", release.ID), "", &release)
		if err == nil && release.State == "abandoned" {
			err = fmt.Errorf("release %d was abandoned: %s", release.ID, release.Reason)
		}
		return release.State == "live", err
	})
}

func (b *board) addReleases(ctx context.Context) error {
	totals := func(points int) string {
		return releaseStep("projection", "totals", 0, fmt.Sprintf(totalsDefinition, points))
	}
	err := b.release(ctx,
		releaseStep("schema", "ChoreAdded", 1, titleSchema), releaseStep("schema", "MemoPinned", 1, titleSchema),
		releaseStep("projection", "chores", 0, choresDefinition), releaseStep("projection", "tenant_tags", 0, tagGuardDefinition), totals(0))
	for i := 0; i < b.units() && err == nil; i++ {
		err = b.release(ctx, totals(i+1))
	}
	return err
}

// addErasures erases former tenants one at a time, so that each erasure redefines the projections.
func (b *board) addErasures(ctx context.Context) error {
	var erasure struct {
		ID    string
		Gone  bool
		Nodes []struct{ Projections bool }
	}
	await := func(done func() bool) error {
		return until(ctx, func() (bool, error) {
			erasure.Nodes = nil
			err := b.asAdmin(ctx, "GET", "/v1/erasures/"+erasure.ID, "", &erasure)
			return done(), err
		})
	}
	for i := range b.units() {
		id := fmt.Sprintf("former%d", i)
		if err := b.appendEvents(ctx, b.admin, choreEvent(id, 0, "ChoreAdded")); err != nil {
			return err
		}
		if err := b.asAdmin(ctx, "POST", "/v1/erasures", fmt.Sprintf(`{"stream_prefix":"%s.","reason":"benchmark"}`, id), &erasure); err != nil {
			return err
		}
		if err := await(func() bool { return len(erasure.Nodes) == 1 && erasure.Nodes[0].Projections }); err != nil {
			return err
		}
	}
	return await(func() bool { return erasure.Gone })
}

func sessionEvent(id string) string {
	return fmt.Sprintf(`{"stream":"%s.session-1","type":"SignedIn"}`, id)
}

func (b *board) addTenants(ctx context.Context) error {
	return inParallel(ctx, b.tenants, func(ctx context.Context, tenant int) (err error) {
		id := tenantID(tenant)
		rights := fmt.Sprintf(`{"name":%q,"read":["%[1]s.*"],"append":["%[1]s.*"],"projections":["chores:%[1]s.*"]}`, id)
		if b.tokens[tenant], err = b.createToken(ctx, b.admin, rights); err != nil {
			return err
		}

		var events []string
		for chore := range choresPerTenant {
			events = append(events, choreEvent(id, chore, "ChoreAdded"), choreEvent(id, chore, "ChoreDone"))
		}
		if tenant == activeTenant {
			events = append(events, fmt.Sprintf(`{"stream":"%s.memo-1","type":"MemoPinned","data":{"title":"Memo"}}`, id))
		} else {
			events = append(events, sessionEvent(id))
		}
		return b.appendEvents(ctx, b.tokens[tenant], events...)
	})
}

func (b *board) addRules(ctx context.Context) error {
	return inParallel(ctx, b.tenants, func(ctx context.Context, tenant int) error {
		after := "30d"
		if tenant == activeTenant {
			after = sessionLifetime.String()
		}
		return b.asAdmin(ctx, "PUT", "/v1/expiry/"+tenantID(tenant)+".session", fmt.Sprintf(`{"after":%q}`, after), nil)
	})
}

func (b *board) addTimers(ctx context.Context) error {
	return inParallel(ctx, b.tenants*timersPerTenant, func(ctx context.Context, i int) error {
		tenant, chore := i/timersPerTenant, i%timersPerTenant
		id := tenantID(tenant)
		return b.do(ctx, call{
			token: b.tokens[tenant], method: "POST", path: "/v1/append", key: fmt.Sprintf("%s.remind-%d", id, chore),
			body: `{"in":"720h","events":[` + choreEvent(id, chore, "ReminderDue") + `]}`,
		}, nil)
	})
}

// catchUp waits for the projections and takes a snapshot, so that a restart has no work left over from the build.
func (b *board) catchUp(ctx context.Context) error {
	for _, name := range []string{"chores", "totals"} {
		err := until(ctx, func() (bool, error) {
			var status struct{ Position, Head uint64 }
			err := b.asAdmin(ctx, "GET", "/v1/projections/"+name+"?failures=false", "", &status)
			return status.Position >= status.Head, err
		})
		if err != nil {
			return err
		}
	}
	return b.asAdmin(ctx, "POST", "/v1/snapshots", "", nil)
}
