package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/internal/jsondiff"
)

const definitionYAML = `# Accounts and what may be withdrawn.
name: account
match: {category: account}
init: {balance: 0, open: true}
when:
  FundsDeposited: "{'balance': state.balance + event.data.amount}"
  "*": >-
    {'seen': event.position}
guards:
  FundsWithdrawn:
  - rule: state.balance >= event.data.amount
    message: insufficient funds
`

const definitionJSON = `{"guards":{"FundsWithdrawn":[{"message":"insufficient funds","rule":"state.balance >= event.data.amount"}]},` +
	`"init":{"balance":0,"open":true},"match":{"category":"account"},"name":"account",` +
	`"when":{"*":"{'seen': event.position}","FundsDeposited":"{'balance': state.balance + event.data.amount}"}}`

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestProjection_Apply(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	sent := f.bodies("PUT /v1/projections/{name}")
	file := writeFile(t, "account.yaml", definitionYAML)
	if got := f.ok(t, "", "projection", "apply", "-f", file); got != `{"name":"account","generation":2,"state":"live","changed":true}`+"\n" {
		t.Errorf("got %s", got)
	}
	if got := (*sent)[0]; got != definitionJSON {
		t.Errorf("got  %s\nwant %s", got, definitionJSON)
	}
	if got := f.ok(t, "", "projection", "apply", "-f", file, "-o", "text"); got != "account is unchanged: generation 2, live\n" {
		t.Errorf("got %s", got)
	}

	f.Paused.Store(true)
	two := "---\n---\nname: a\n---\n# nothing else\nname: b\ninit: {n: 12345678901234567890, day: 2026-01-01, no: no}\n"
	got := f.ok(t, two, "projection", "apply", "--no-wait", "-otext", "--file", "-")
	if want := "a is defined: generation 4, building\nb is defined: generation 5, building\n"; got != want {
		t.Errorf("got %s", got)
	}
	if got, want := (*sent)[3], `{"init":{"day":"2026-01-01","n":12345678901234567890,"no":"no"},"name":"b"}`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	f.ok(t, ` {"name":"c",	"key":"'a && b'"} {"name":"d"}`, "projection", "apply", "--no-wait", "-f", "-")
	if c, d := (*sent)[4], (*sent)[5]; c != `{"name":"c",	"key":"'a && b'"}` || d != `{"name":"d"}` {
		t.Errorf("got %s, %s", c, d)
	}
}

// Reapplying an unchanged definition can switch it to a newer expression engine.
func TestProjection_ApplyReportsEngineChange(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	d, err := projection.ParseDefinition("a", []byte(`{"name":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	old, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{Name: "a", Definition: d.Canonical(), Engine: 1})
	if err == nil {
		_, err = f.Apply(f.Now(), old)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"a: switches from floating-point numbers to decimals; all rows are rebuilt in a new generation\n", ""} {
		if code, out, errs := f.run(t, `{"name":"a"}`, "projection", "apply", "--no-wait", "-f", "-"); code != 0 || errs != want {
			t.Errorf("exit %d, %s, %s; want %s", code, out, errs, want)
		}
	}
}

// The definitions of the documentation are valid.
func TestProjection_Docs(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, page := range []string{"projections.md", "lists.md", "sql.md"} {
		content, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, content...)
	}
	var names []string
	for _, part := range bytes.Split(text, []byte("```yaml\n"))[1:] {
		part, _, _ = bytes.Cut(part, []byte("```"))
		if bytes.Contains(part, []byte(".test.yaml\n")) { // the page's own commands run its test cases
			continue
		}
		documents, err := cli.SplitDocuments(part)
		if err != nil || len(documents) != 1 {
			t.Fatalf("got %d documents, %v", len(documents), err)
		}
		var named struct{ Name string }
		if err := json.Unmarshal(documents[0], &named); err != nil {
			t.Fatal(err)
		}
		d, err := projection.ParseDefinition(named.Name, documents[0])
		if err == nil {
			_, err = projection.Compile(d, projection.Engine)
		}
		if err != nil {
			t.Errorf("%s: %v", named.Name, err)
		}
		names = append(names, named.Name)
	}
	if got := strings.Join(names, " "); got != "account rooms email parcels invoices" {
		t.Errorf("got %s", got)
	}
}

// Nothing is sent if a file is invalid, and errors from the server are reported with their location.
func TestProjection_ApplyErrors(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for text, want := range map[string]string{
		"":                          `stdin: contains no definition`,
		"name: a\nname: b\n":        `stdin: yaml: unmarshal errors: line 2: mapping key "name" already defined at line 1`,
		"name: a\n---\nkey: [1\n":   `stdin: yaml: line 2: did not find expected ',' or ']'`,
		"name: a\n---\nkey: k\n":    `stdin, document 2: must be an object with a "name"`,
		"- name: a\n":               `stdin: must be an object with a "name"`,
		`{"name":"a"} {`:            `stdin: line 1: it is not valid JSON: it ends before all brackets and quotes are closed`,
		"{}\n{\n\"a\":1,\n\"b\":x}": `stdin: line 4: it is not valid JSON: invalid character 'x' at start of value`,
		"{\"a\":1,\n\"a\":2}\n":     `stdin: line 2: an object has the name "a" twice`,
		"name: a\ninit: {n: .nan}":  `stdin: can't be written as JSON`,
		"name: a\n---\nname: [b]n":  `stdin: yaml:`,
		"name: a\ninit: {n: 010}":   `stdin: can't be written as JSON: line 2: the number 010`,
	} {
		if code, out, errs := f.run(t, text, "projection", "apply", "-f", "-"); code != cli.ExitError || out != "" || !strings.HasPrefix(errs, "cairn: "+want) {
			t.Errorf("%q: exit %d, %s", text, code, errs)
		}
	}
	if sent := f.Requests("PUT "); len(sent) > 0 {
		t.Errorf("it sent %v", sent)
	}
	code, _, errs := f.run(t, "name: a\n---\nname: b\nwhen: {T: '{} + sum(1)'}\n", "projection", "apply", "-f", "-")
	if want := "cairn: stdin, document 2, b: when.T, line 1, column 9: there is no function sum(); write x.sum(…)\n"; code != cli.ExitError || errs != want {
		t.Errorf("exit %d, got %s", code, errs)
	}
}

// The exit code of a dry run shows whether the definition would be rejected.
func TestProjection_TryRejected(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced", ID: "a"})
	for definition, want := range map[string]int{`{"name":"p"}`: 0, `{"name":"p","when":{"*":"{'n': event.data.no}"}}`: cli.ExitError} {
		code, out, errs := n.run(t, definition, "projection", "try", "-f", "-")
		if code != want || !strings.HasPrefix(out, `{"rows":`) || strings.Contains(errs, "would reject") != (want != 0) {
			t.Errorf("%s: exit %d, %s%s", definition, code, out, errs)
		}
		if code, _, errs := n.run(t, definition, "projection", "apply", "-f", "-"); code != want {
			t.Errorf("%s: applied with exit %d, %s", definition, code, errs)
		}
	}
}

func TestProjection_Show(t *testing.T) {
	t.Parallel()
	f := accounts(t)
	f.run(t, definitionYAML+"---\nname: next\n", "projection", "apply", "-f", "-")
	f.Paused.Store(true)
	f.ok(t, `{"name":"next","key":"event.type"}`, "projection", "apply", "--no-wait", "-f", "-")
	canonical := strings.Replace(definitionJSON, `"match"`, `"key":"event.stream","match"`, 1)
	for args, want := range map[string]string{
		"projection list -o text": "PROJECTION  STATE  GUARDS  SINCE  POSITION  HEAD  FAILED  GENERATION  NEXT\n" +
			"account     live   yes        13        16    16       1          12\n" +
			"next        live   no         15        16    16       0          14  building 100 %\n",
		"projection status account -o text": "account, generation 12: live since position 13, guarding appends since then; applied up to 16 of 16\n\n" +
			indented(t, canonical) + "\n\n1 row stopped, each at an event that could not be applied:\nROW        POSITION  REASON\naccount-9         9  REASON\n",
		"projection status account": `{"name":"account","generation":12,"state":"live","guarding":true,"since":13,"position":16,"head":16,"progress":1,` +
			`"rows":{"failed":1},"failures":[{"key":"account-9","position":9,"reason":"REASON"}],"engine":3,"definition":` + canonical + "}\n",
	} {
		if got := strings.ReplaceAll(f.ok(t, "", strings.Fields(args)...), stopped, "REASON"); got != want {
			t.Errorf("%s\ngot\n%s\nwant\n%s", args, got, want)
		}
	}
	if got := f.ok(t, "", "projection", "list"); strings.Count(got, "\n") != 2 || !strings.Contains(got, `"next":{"name":"next","generation":16`) {
		t.Errorf("got %s", got)
	}
	slowProjection(f)
	if got := f.ok(t, "", "projection", "status", "slow", "-otext"); !strings.HasPrefix(got, "slow, generation 2: building 43 %, not guarding appends yet\nbuilding slow: 43 %\n") {
		t.Errorf("got %s", got)
	}
	if got := f.ok(t, "", "projection", "delete", "account", "-o", "text"); !strings.HasPrefix(got, "deleted account with its rows; its guards no longer apply\n") {
		t.Errorf("got %s", got)
	}
	if got := f.ok(t, "", "projection", "delete", "next"); got != `{"deleted":"next"}`+"\n" {
		t.Errorf("got %s", got)
	}
	for _, command := range []string{"status", "delete", "rows"} {
		want := `cairn: there is no projection "next"; 'cairn projection list' lists them` + "\n"
		if code, _, errs := f.run(t, "", "projection", command, "next"); code != cli.ExitError || errs != want {
			t.Errorf("%s: exit %d, %s", command, code, errs)
		}
	}
}

// indented formats JSON as the text output does.
func indented(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	if err := json.Indent(&b, []byte(text), "", "  "); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// slowProjection fakes a projection that is still being built, because a real build in memory finishes too fast to observe.
func slowProjection(f *testNode) {
	f.Replace("GET /v1/projections/slow", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"name":"slow","generation":2,"state":"building","guarding":true,"position":9,"head":12,"progress":0.43,"definition":{}}`)
	})
	f.Replace("GET /v1/projections/slow/rows", func(w http.ResponseWriter, _ *http.Request) {
		fail(w, 503, "projection-building", "it is being built", `,"progress":0.43`)
	})
}

// accountRows is the projection definition that the function accounts applies.
const accountRows = `
name: account
match: {category: account}
init: {balance: 0, open: true}
when:
  FundsDeposited: "{'balance': state.balance + event.data.amount}"
  FundsWithdrawn: "{'balance': state.balance - event.data.amount}"
  "*": "{}"
`

// stopped is the error after which the projection no longer updates the row of account-9.
const stopped = "when.FundsDeposited: column 27: '+' does not take a double and a string: state.balance is a double, event.data.amount is a string"

// accounts is a node with two accounts and a projection of them.
func accounts(t *testing.T) *testNode {
	f := account(t) // account-42 has a deposit of 100 at position 2 and a withdrawal of 30 at position 4
	f.Add(event.Event{Stream: "account-42", Type: "Renamed", ID: "r", Data: []byte(`{"owner":{"name":"Ann","a/b":1}}`)},
		event.Event{Stream: "account-42", Type: "Opened", ID: "o"},
		event.Event{Stream: "account-9", Type: "FundsDeposited", ID: "x", Data: []byte(`{"amount":1.50}`)},
		event.Event{Stream: "account-42", Type: "Renamed", ID: "q", Data: []byte(`{"owner":{"name":"Bob","a/b":null,"tags":["x"]},"amount":12345678901234567890}`)},
		event.Event{Stream: "account-9", Type: "FundsDeposited", ID: "y", Data: []byte(`{"amount":"much"}`)})
	if code, _, errs := f.run(t, accountRows, "projection", "apply", "-f", "-"); code != 0 || !strings.Contains(errs, "in a trial failed") {
		t.Fatalf("exit %d, %s", code, errs)
	}
	return f
}

func TestProjection_Rows(t *testing.T) {
	t.Parallel()
	f := accounts(t)
	const warning = "cairn: warning: the projection has stopped rows, so this result may be outdated or incomplete; see 'cairn projection status account'\n"
	for args, want := range map[string]string{
		"projection rows account --where false --count": `{"count":0,"count_capped":false,"has_stopped_rows":true}` + "\n",
		"projection rows account -o text": "ROW         EVENTS  POSITION  STATE\n" +
			"account-42       5         8  {\"balance\":70,\"open\":true}\n" +
			"account-9        1         7  stopped at 9 (REASON): {\"balance\":1.5,\"open\":true}\n",
		"projection rows account --prefix account- --after account-42": `{"key":"account-9","state":{"balance":1.5,"open":true},"events":1,"position":7,` +
			`"failed":{"position":9,"reason":"REASON"},"as_of":11,"generation":10}` + "\n",
		"projection rows account --limit 1 --at 2026-01-02T03:04:02Z": `{"key":"account-42","state":{"balance":100,"open":true},"events":1,"position":2,"as_of":2,"generation":10}` + "\n",
		"projection rows account --at-position 1 -otext":              "nothing was found\n",
		"projection rows account --at-position 1 -ojson":              "",
		"projection rows account --at-position 1 -ocsv":               "row,events,position,state\n",
	} {
		wantErrs := warning
		if strings.Contains(args, "--at") { // the row stopped later
			wantErrs = ""
		}
		out, errs := f.succeeds(t, "", strings.Fields(args)...)
		if got := strings.ReplaceAll(out, stopped, "REASON"); got != want || errs != wantErrs {
			t.Errorf("%s\ngot\n%s\nwant\n%s", args, errs+got, wantErrs+want)
		}
	}
	misspelled := `cairn: --where fails for 2 rows, such as account-42: column 6: state has no member "balanc"` + "\n"
	if code, out, errs := f.run(t, "", "projection", "rows", "account", "--where", "state.balanc > 1"); code != 0 || out != "" || errs != warning+misspelled {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	slowProjection(f)
	want := `cairn: projection "slow" is being built, 43 % done; see 'cairn projection status slow'` + "\n"
	if code, _, errs := f.run(t, "", "projection", "rows", "slow"); code != cli.ExitError || errs != want {
		t.Errorf("exit %d, %s", code, errs)
	}
}

func TestState(t *testing.T) {
	t.Parallel()
	f := accounts(t)
	for args, want := range map[string]string{
		"state account-42": `{"stream":"account-42","state":{"amount":12345678901234567890,"owner":{"name":"Bob","tags":["x"]},"why":"` + "\u009b" + `31m"},` +
			`"version":5,"events":4,"position":8,"replayed":4,"final":true,"as_of":11}` + "\n",
		"state account-42 -o text --at-version 2": "account-42 after 2 events, the last at position 4\n{\n  \"amount\": 30,\n  \"why\": \"\\u009b31m\"\n}\n",
		"state account-42 -p account --at-position 2": `{"key":"account-42","state":{"balance":100,"open":true},"events":1,"position":2,"as_of":2,"generation":10,` +
			`"replayed":1,"final":true}` + "\n",
		"state account-42 --projection account --at 2026-01-02T03:05:00Z -otext": "account-42 after 5 events, the last at position 8; not final, events of that time may follow\n" +
			"{\n  \"balance\": 70,\n  \"open\": true\n}\n",
		"state account-9 -p account -o text": "account-9 after 1 event, the last at position 7; stopped at position 9: REASON\n{\n  \"balance\": 1.5,\n  \"open\": true\n}\n",
	} {
		if got := strings.ReplaceAll(f.ok(t, "", strings.Fields(args)...), stopped, "REASON"); got != want {
			t.Errorf("%s\ngot\n%s\nwant\n%s", args, got, want)
		}
	}
	if want := "GET /v1/streams/account-42/state?at_version=2&timeout=4s"; !slices.Contains(f.Requests("/state"), want) {
		t.Errorf("no %s in %q", want, f.Requests("/state"))
	}
	for args, want := range map[string]string{
		"state none":            `stream "none" does not exist; 'cairn streams' lists the streams`,
		"state none -p account": `projection "account", row "none": no such row at that moment; 'cairn projection rows account' lists the rows`,
		"state none -p cart":    `there is no projection "cart"; 'cairn projection list' lists them`,
		"why none -p cart":      `there is no projection "cart"; 'cairn projection list' lists them`,
	} {
		if code, _, errs := f.run(t, "", strings.Fields(args)...); code != cli.ExitError || errs != "cairn: "+want+"\n" {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	f := accounts(t)
	for args, want := range map[string]string{
		"diff account-42 -p account --from v1 -o text": "MEMBER    OLD  NEW\n/balance  100  70\n",
		"diff account-42 -p account --from p1":         `{"key":"account-42","from":{"events":0,"position":0},"to":{"events":5,"position":8},"changes":[{"path":"/balance","new":70},{"path":"/open","new":true}]}` + "\n",
		"diff account-42 --from v3 -o text": "MEMBER       OLD    NEW\n" +
			"/amount      30     12345678901234567890\n/owner/a~1b  1\n/owner/name  \"Ann\"  \"Bob\"\n/owner/tags         [\"x\"]\n",
		"diff account-42 --from 2026-01-02T03:04:05Z --to p8": `{"key":"account-42","from":{"events":3,"position":5},"to":{"events":4,"position":8},"changes":[{"path":"/amount","old":30,"new":12345678901234567890},` +
			`{"path":"/owner/a~1b","old":1},{"path":"/owner/name","old":"Ann","new":"Bob"},{"path":"/owner/tags","new":["x"]}]}` + "\n",
		"diff account-42 --to v1":                                    `{"key":"account-42","from":{"events":0,"position":0},"to":{"events":1,"position":2},"changes":[{"path":"/amount","new":100}]}` + "\n",
		"diff account-42 --from v3 --to v4 -otext":                   "nothing changed in account-42: 3 events, then 3 events\n",
		"diff account-42 -p account --from v4 --to v5 -o json":       `{"key":"account-42","from":{"events":4,"position":6},"to":{"events":5,"position":8},"changes":[]}` + "\n",
		"diff account-42 -p account --from v3 --to v1 -o text":       "MEMBER    OLD  NEW\n/balance  70   100\n",
		"diff account-42 --projection account --to v1 --full -otext": "MEMBER    OLD  NEW\n/balance       100\n/open          true\n",
	} {
		if got := f.ok(t, "", strings.Fields(args)...); got != want {
			t.Errorf("%s\ngot\n%s\nwant\n%s", args, got, want)
		}
	}
	if code, _, errs := f.run(t, "", "diff", "none"); code != cli.ExitError || errs != "cairn: stream \"none\" does not exist; 'cairn streams' lists the streams\n" {
		t.Errorf("exit %d, %s", code, errs)
	}
	// States from two different definitions cannot be compared.
	redefined := 0
	f.Replace("GET /v1/projections/{name}/rows/", func(w http.ResponseWriter, r *http.Request) {
		f.API.ServeHTTP(w, r)
		redefined++
		definition := fmt.Sprintf(`{"name":"account","match":{"category":"account"},"init":{"balance":%d}}`, redefined)
		if code, _, errs := f.run(t, definition, "projection", "apply", "-f", "-"); code != 0 {
			t.Errorf("redefine: exit %d, %s", code, errs)
		}
	})
	for _, args := range [][]string{{"diff", "--from", "v1"}, {"why", "-o", "json"}} {
		code, out, errs := f.run(t, "", append(args, "account-42", "-p", "account")...)
		if code != cli.ExitError || out != "" || !strings.Contains(errs, "the definition of projection account changed") {
			t.Errorf("%s: exit %d, %s%s", args, code, out, errs)
		}
	}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ old, new, want string }{
		{`{"a":1,"b":{"c":[1,2,3]}}`, `{"b":{"c":[1,5]},"d":null}`, `/a removed, /b/c/1 2 -> 5, /b/c/2 removed, /d = null`},
		{`{"a":1}`, `{"a":{"b":1}}`, `/a 1 -> {"b":1}`},
		{`[1]`, `[1,{"a":1}]`, `/1 = {"a":1}`},
		{`1`, `"1"`, `1 -> "1"`},
		{`{"":1,"~":2,"/":3}`, `{"":2,"~":3,"/":4}`, `/ 1 -> 2, /~0 2 -> 3, /~1 3 -> 4`},
		{`{"a":1}`, `{"a":1}`, ``},
		{`{"a":1}`, ``, `removed`},
	} {
		list, err := jsondiff.Of([]byte(c.old), []byte(c.new))
		if c.new == "" {
			list, err = jsondiff.Of([]byte(c.old), nil)
		}
		if got := jsondiff.Text(list); err != nil || got != c.want {
			t.Errorf("%s, %s: got %s, %v; want %s", c.old, c.new, got, err, c.want)
		}
	}
}

func TestWhy(t *testing.T) {
	t.Parallel()
	f := accounts(t)
	for args, want := range map[string]string{
		"why account-42 -p account -o text": "POSITION  STREAM      VERSION  TIME                            TYPE            CHANGED\n" +
			"       2  account-42        1  2026-01-02T03:04:02.000000000Z  FundsDeposited  /balance 0 -> 100\n" +
			"       4  account-42        2  2026-01-02T03:04:04.000000000Z  FundsWithdrawn  /balance 100 -> 70\n" +
			"       5  account-42        3  2026-01-02T03:04:05.000000000Z  Renamed         nothing\n" +
			"       6  account-42        4  2026-01-02T03:04:06.000000000Z  Opened          nothing\n" +
			"       8  account-42        5  2026-01-02T03:04:08.000000000Z  Renamed         nothing\n",
		"why account-42 -o text": "VERSION  POSITION  TIME                            TYPE            CHANGED\n" +
			"      1         2  2026-01-02T03:04:02.000000000Z  FundsDeposited  /amount = 100\n" +
			"      2         4  2026-01-02T03:04:04.000000000Z  FundsWithdrawn  /amount 100 -> 30, /why = \"\\u009b31m\"\n" +
			"      3         5  2026-01-02T03:04:05.000000000Z  Renamed         /owner = {\"a/b\":1,\"name\":\"Ann\"}\n" +
			"      4         6  2026-01-02T03:04:06.000000000Z  Opened          nothing\n" +
			"      5         8  2026-01-02T03:04:08.000000000Z  Renamed         /amount 30 -> 12345678901234567890, /owner/a~1b removed, /owner/name \"Ann\" -> \"Bob\", /owner/tags = [\"x\"]\n",
		"why account-42 -p account --full": `{"position":2,"stream":"account-42","version":1,"time":"2026-01-02T03:04:02.000000000Z","type":"FundsDeposited","changes":[{"path":"/balance","old":0,"new":100}]}` + "\n" +
			`{"position":4,"stream":"account-42","version":2,"time":"2026-01-02T03:04:04.000000000Z","type":"FundsWithdrawn","changes":[{"path":"/balance","old":100,"new":70}]}` + "\n" +
			`{"position":5,"stream":"account-42","version":3,"time":"2026-01-02T03:04:05.000000000Z","type":"Renamed","changes":[]}` + "\n" +
			`{"position":6,"stream":"account-42","version":4,"time":"2026-01-02T03:04:06.000000000Z","type":"Opened","changes":[]}` + "\n" +
			`{"position":8,"stream":"account-42","version":5,"time":"2026-01-02T03:04:08.000000000Z","type":"Renamed","changes":[]}` + "\n",
		"why photo-7": `{"position":3,"stream":"photo-7","version":1,"time":"2026-01-02T03:04:03.000000000Z","type":"PhotoTaken","changes":[]}` + "\n",
		"why account-9": `{"position":7,"stream":"account-9","version":1,"time":"2026-01-02T03:04:07.000000000Z","type":"FundsDeposited","changes":[{"path":"/amount","new":1.50}]}` + "\n" +
			`{"position":9,"stream":"account-9","version":2,"time":"2026-01-02T03:04:09.000000000Z","type":"FundsDeposited","changes":[{"path":"/amount","old":1.50,"new":"much"}]}` + "\n",
	} {
		if got := f.ok(t, "", strings.Fields(args)...); got != want {
			t.Errorf("%s\ngot\n%s\nwant\n%s", args, got, want)
		}
	}
	code, out, errs := f.run(t, "", "why", "account-9", "-p", "account")
	if code != 0 || strings.Count(out, "\n") != 1 || errs != "cairn: the row stopped at position 9: "+stopped+"\n" {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	f.run(t, "", "erase", "7", "--reason", "r", "--yes")
	want := "      1         7  2026-01-02T03:04:07.000000000Z  FundsDeposited  <erased>\n"
	if got := f.ok(t, "", "why", "account-9", "-o", "text"); !strings.Contains(got, want) {
		t.Errorf("of an erased event:\n%s", got)
	}
	if got := f.ok(t, "", "why", "account-9"); !strings.Contains(got, `"erased":true,"changes":[]`) {
		t.Errorf("of an erased event: %s", got)
	}
	if code, _, errs := f.run(t, "", "why", "none"); code != cli.ExitError || errs != "cairn: stream \"none\" does not exist; 'cairn streams' lists the streams\n" {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// Usage errors are reported before any node is contacted.
func TestProjection_Usage(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"projection aply":                     `there is no command "aply" (did you mean apply?); see 'cairn projection --help'`,
		"projection apply":                    `name a file with --file; see 'cairn projection apply --help'`,
		"projection apply x":                  `apply takes no arguments, not "x"; see 'cairn projection apply --help'`,
		"projection status":                   `status takes the name of one projection; 'cairn projection list' lists them; see 'cairn projection status --help'`,
		"projection rows a --limit -1":        `--limit must be 0 or more; see 'cairn projection rows --help'`,
		"projection rows a --at-version 3":    `unknown flag: --at-version; see 'cairn projection rows --help'`,
		"state":                               `state takes one stream, or one row with --projection, not 0; see 'cairn state --help'`,
		"state a b":                           `state takes one stream, or one row with --projection, not 2; see 'cairn state --help'`,
		"state ..":                            `stream: must not be '.' or '..'; see 'cairn state --help'`,
		"state a --at-version 0":              `--at-version must be 1 or more; see 'cairn state --help'`,
		"state a --at-version 1 --at now":     `specify one time, version or position, not 2; see 'cairn state --help'`,
		"state a --at now":                    `--at: "now" is neither a date such as 2026-01-31 nor a time such as 2026-01-31T09:30:00Z (RFC 3339); see 'cairn state --help'`,
		"diff a --from v0":                    `--from: "v0" is not a date such as 2026-01-31, time such as 2026-01-31T09:30:00Z, version such as v3 or position such as p812; see 'cairn diff --help'`,
		"diff a --to x":                       `--to: "x" is not a date such as 2026-01-31, time such as 2026-01-31T09:30:00Z, version such as v3 or position such as p812; see 'cairn diff --help'`,
		"why a b":                             `why takes one stream, or one row with --projection, not 2; see 'cairn why --help'`,
		"projection apply -f /does/not/exist": ``,
	} {
		var errs strings.Builder
		code := cli.Report(run(t.Context(), strings.Fields(args), strings.NewReader(""), &errs, &errs), &errs)
		if want == "" {
			want = "open /does/not/exist: no such file or directory"
			code++
		}
		if got := errs.String(); code != cli.ExitUsage || got != "cairn: "+want+"\n" {
			t.Errorf("%s: exit %d\ngot  %swant cairn: %s", args, code, got, want)
		}
	}
}

func TestProjectionRows_Index(t *testing.T) {
	f := accounts(t)
	f.ok(t, `{"name":"events","key":"string(event.position)","when":{"*":"{'n': event.position}"},"indexes":{"n":["n"]}}`, "projection", "apply", "-f", "-")
	args := strings.Fields(`projection rows events --index n --range {"n":{"gte":7,"lte":9}} --desc --limit 1 --where state.n!=params.n --params {"n":8}`)
	code, out, errs := f.run(t, "", args...)
	after, found := strings.CutPrefix(strings.TrimSpace(errs), "cairn: continue with ")
	if code != 0 || !found || !strings.HasPrefix(out, `{"key":"9"`) {
		t.Fatalf("first page: exit %d, %s%s", code, out, errs)
	}
	if code, out, errs = f.run(t, "", append(args, after)...); code != 0 || errs != "" || !strings.HasPrefix(out, `{"key":"7"`) {
		t.Errorf("last page: exit %d, %s%s", code, out, errs)
	}
	for flag, want := range map[string]string{
		`--match=n=1`:               "must be a JSON object",
		`--match=`:                  "must be a JSON object",
		`--match={"n":{}}`:          "use range",
		`--range={"n":{"ne":1}}`:    "gt, gte, lt, lte or prefix",
		`--range={"n":{"gt":null}}`: "must not be null",
	} {
		if code, _, errs = f.run(t, "", "projection", "rows", "events", "--index=n", flag); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s", flag, code, errs)
		}
	}
}
