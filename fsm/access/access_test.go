package access

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"cairn/event"
)

func TestCaller_Streams(t *testing.T) {
	for _, test := range []struct {
		pattern   string
		yes, no   []string // streams that are readable, and streams that are not
		under     string   // a prefix whose streams are all readable
		notUnder  string
		categorys bool // all streams of the category "order" are readable
	}{
		{"order-7", []string{"order-7"}, []string{"order-77", "order-", "order", "Order-7"}, "", "order-7", false},
		{"order-*", []string{"order-7", "order-", "order"}, []string{"orders", "orde", "border-7", "$order-7"}, "order-e", "order", true},
		{"order*", []string{"order-7", "order", "orders"}, []string{"orde"}, "order", "o", true},
		{"order-eu-*", []string{"order-eu-7", "order-eu"}, []string{"order-7", "order"}, "order-eu-", "order-e", false},
		{"*", []string{"order-7", "x", " "}, []string{"$types", "$access", "$projections"}, "", "$", true},
		{"$projections", []string{"$projections"}, []string{"$projections2", "projections"}, "", "$projections", false},
	} {
		c := &Caller{Rights: event.Rights{Read: []string{"other", test.pattern}}}
		for _, stream := range test.yes {
			if !c.MayRead(stream) || c.MayAppend(stream) {
				t.Errorf("%s: read %s: %v, append: %v", test.pattern, stream, c.MayRead(stream), c.MayAppend(stream))
			}
		}
		for _, stream := range test.no {
			if c.MayRead(stream) {
				t.Errorf("%s: may read %s", test.pattern, stream)
			}
		}
		if test.under != "" && !c.MayReadPrefix(test.under) || c.MayReadPrefix(test.notUnder) || c.MayReadCategory("order") != test.categorys {
			t.Errorf("%s: all under %s: %v, under %s: %v, category: %v", test.pattern,
				test.under, c.MayReadPrefix(test.under), test.notUnder, c.MayReadPrefix(test.notUnder), c.MayReadCategory("order"))
		}
		if c.MayReadAll() != (test.pattern == "*") || c.MayReadPrefix("") != c.MayReadAll() || c.MayReadProjection("p") != c.MayReadAll() {
			t.Errorf("%s: may read all: %v", test.pattern, c.MayReadAll())
		}
	}
	cleaner := &Caller{Rights: event.Rights{Delete: []string{"thread-*"}}}
	for stream, may := range map[string]bool{"thread-7": true, "thread": true, "threads": false, "$thread-7": false} {
		if cleaner.MayDelete(stream) != may || cleaner.MayRead(stream) || cleaner.MayAppend(stream) {
			t.Errorf("delete thread-*: delete %s: %v, read: %v, append: %v", stream, !may, cleaner.MayRead(stream), cleaner.MayAppend(stream))
		}
	}
	if writer := (&Caller{Rights: event.Rights{Read: []string{"*"}, Append: []string{"*"}}}); writer.MayDelete("thread-7") {
		t.Error("the rights to read and append include that to delete")
	}
	var nobody Caller
	if !nobody.MayRead("$log") || nobody.MayRead("$log2") || nobody.MayReadPrefix("$log") || nobody.MayReadCategory("$log") {
		t.Error("every caller may read $log, and nothing else")
	}
	if nobody.MayRead("a") || nobody.MayReadPrefix("a") || nobody.MayAppend("a") || nobody.MayReadProjection("a") {
		t.Error("who has no right may do something")
	}
}

// An append permission can be limited to one event type. The colon is a separator only after a '*'.
func TestCaller_MayAppendType(t *testing.T) {
	shop := &Caller{Rights: event.Rights{Append: []string{"order-*:OrderPlaced", "order-*:a:b", "*:Note", "order-1:x", "cart-*"}}}
	for _, test := range []struct {
		stream, typ string
		missing     string // the missing permission; "" if allowed
	}{
		{"order-7", "OrderPlaced", ""},
		{"order", "OrderPlaced", ""},
		{"order-7", "a:b", ""},
		{"order-7", "Note", ""},
		{"order-1:x", "PaymentReceived", ""},
		{"cart-1", "PaymentReceived", ""},
		{"order-7", "PaymentReceived", "append order-*:PaymentReceived"},
		{"order-1", "x", "append order-*:x"},
		{"other", "OrderPlaced", "append *:OrderPlaced"},
		{"$types", "Note", "append $types"},
	} {
		if got := shop.MayAppendType(test.stream, test.typ); got != (test.missing == "") || shop.MayAppend(test.stream) == event.IsSystem(test.stream) {
			t.Errorf("%s in %s: %v, to the stream: %v", test.typ, test.stream, got, shop.MayAppend(test.stream))
		}
		if got := shop.MissingAppend(test.stream, test.typ); test.missing != "" && got != test.missing {
			t.Errorf("%s in %s lacks %q, want %q", test.typ, test.stream, got, test.missing)
		}
	}
	if got := new(Caller).MissingAppend("order-7", "OrderPlaced"); got != "append order-7" {
		t.Errorf("who may append nothing lacks %q", got)
	}
	if !NamesTypes(&shop.Rights) || NamesTypes(&event.Rights{Append: []string{"order-1:x", "a-*"}}) {
		t.Error("NamesTypes is wrong")
	}
}

// Listing a caller's categories finds each readable one once, and visits no others except those of system streams.
func TestCaller_Categories(t *testing.T) {
	categories := []string{"", "a", "ab", "abc", "abd", "b", "$types", "$log", "x"}
	patterns := []string{"*", "a*", "ab*", "ab-*", "ab-*", "abc", "a-1*", "b-*", "-*", "x", "$types"}
	for chosen := range 1 << len(patterns) {
		c := &Caller{}
		for i, pattern := range patterns {
			if chosen>>i&1 == 1 {
				c.Rights.Read = append(c.Rights.Read, pattern)
			}
		}
		for _, category := range categories {
			found := 0
			for _, n := range c.Categories() {
				if n.Begin == category || !n.Alone && strings.HasPrefix(category, n.Begin) {
					found++
				}
			}
			if may := c.MayReadCategory(category); found > 1 || may && found == 0 || !may && found > 0 && !event.IsSystem(category) {
				t.Fatalf("%q may read %q: %t, and finds it %d times in %+v", c.Rights.Read, category, may, found, c.Categories())
			}
		}
	}
}

func TestCheck(t *testing.T) {
	for text, fault := range map[string]string{
		`{"read":["a-*"],"append":["a"],"projections":["p","*"]}`: "",
		`{"condition":true}`:      "",
		`{"read":["$types"]}`:     "",
		`{"delete":["a-*","b"]}`:  "",
		`{"delete":["a-*:T"]}`:    "delete[0]",
		`{"delete":["a","$log"]}`: "delete[1]",
		`{}`:                      "body",
		`{"read":["a*b"]}`:        "read[0]",
		`{"append":["a","a**"]}`:  "append[1]",
		`{"append":["a-*:T","*:T","a:T","a:b-*:T:U"]}`:  "",
		`{"append":["a-*:"]}`:                           "append[0]",
		`{"append":["a-*:T*"]}`:                         "append[0]",
		`{"append":["a*b-*:T"]}`:                        "append[0]",
		`{"append":["$a-*:T"]}`:                         "append[0]",
		`{"read":["a-*:T"]}`:                            "read[0]",
		`{"read":["$access"]}`:                          "read[0]",
		`{"read":["$*"]}`:                               "read[0]",
		`{"append":["$log"]}`:                           "append[0]",
		`{"append":[""]}`:                               "append[0]",
		`{"projections":["p*"]}`:                        "projections[0]",
		`{"read":["` + strings.Repeat("x", 999) + `"]}`: "read[0]",
	} {
		var r event.Rights
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			t.Fatal(err)
		}
		err := Check(&r)
		if (err == nil) != (fault == "") || err != nil && !strings.HasPrefix(err.Error(), fault+": ") {
			t.Errorf("%.50s: %v, want a fault of %q", text, err, fault)
		}
	}
}

func TestOperator(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	newOperator := func(secrets ...string) *Operator {
		var all [][]byte
		for _, s := range secrets {
			all = append(all, []byte(s))
		}
		o, err := NewOperator(all...)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	token := newOperator("the old secret").Token(now)
	for _, test := range []struct {
		name  string
		o     *Operator
		token string
		after time.Duration
		ok    bool
	}{
		{"fresh", newOperator("the old secret"), token, 0, true},
		{"the secret changes", newOperator("the new one", "the old secret"), token, time.Second, true},
		{"clock behind", newOperator("the old secret"), token, -30 * time.Second, true},
		{"old", newOperator("the old secret"), token, 61 * time.Second, false},
		{"another secret", newOperator("another secret"), token, 0, false},
		{"no secret", newOperator(), token, 0, false},
		{"another time", newOperator("the old secret"), strings.Replace(token, "1800000000", "1800000100", 1), 0, false},
		{"nothing else", newOperator("the old secret"), operatorPrefix, 0, false},
	} {
		c, err := NewRegistry().Caller(test.token, test.o, now.Add(test.after))
		if (err == nil) != test.ok || test.ok && (c.Number != event.ByOperator || !c.Rights.Admin) {
			t.Errorf("%s: %+v, %v", test.name, c, err)
		}
	}
}

// During a rotation, a node rejects the secret that the cluster still uses, so the error refers to the node's own file.
func TestOperator_OtherSecret(t *testing.T) {
	caller, err := NewOperator([]byte("the old secret"))
	if err != nil {
		t.Fatal(err)
	}
	node, err := NewOperator([]byte("the new secret"))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1_800_000_000, 0)
	_, err = NewRegistry().Caller(caller.Token(now), node, now)
	for _, want := range []string{"this node's -secret-file", "during a rotation"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want it to mention %q", err, want)
		}
	}
}

func TestRegistry(t *testing.T) {
	r, secret, now := NewRegistry(), NewSecret(), time.Unix(1_800_000_000, 0)
	take := func(position uint64, stream, typ string, body any) error {
		t.Helper()
		data, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		return r.Decide(&event.Event{Position: position, Stream: stream, Type: typ, Data: data}, now.UnixNano())
	}
	holds := func(number uint64) bool {
		_, err := r.Caller(secret.Token(number), nil, now)
		return err == nil
	}
	made := event.TokenCreated{Name: "a", Hash: secret.Hash(), Expires: now.Add(time.Hour)}
	if err := take(5, event.StreamAccess, event.TypeTokenCreated, made); err != nil || !holds(5) || holds(6) {
		t.Fatalf("%v, holds %v, %v", err, holds(5), holds(6))
	}
	if _, err := r.Caller(NewSecret().Token(5), nil, now); err == nil {
		t.Error("another secret holds")
	}
	if _, err := r.Caller(secret.Token(5), nil, now.Add(time.Hour)); err == nil {
		t.Error("holds beyond its end")
	}
	again := event.TokenCreated{Name: "a", Hash: NewSecret().Hash()}
	if err := take(6, event.StreamAccess, event.TypeTokenCreated, again); !errors.As(err, new(*event.Refusal)) {
		t.Errorf("a second token of the name: %v", err)
	}
	now = now.Add(time.Hour)
	if err := take(6, event.StreamAccess, event.TypeTokenCreated, again); err != nil || r.Find("a").Number != 6 {
		t.Errorf("a second token of the name when the first is over: %v, %+v", err, r.Find("a"))
	}
	for _, restored := range []event.LogRestored{{Recovered: true}, {KeepsTokens: true}, {}} {
		if err := take(9, event.StreamLog, event.TypeLogRestored, restored); err != nil {
			t.Fatal(err)
		}
		if kept := restored.Recovered || restored.KeepsTokens; r.IsValid(6) != kept || r.Name(6) != "a" {
			t.Errorf("%+v: holds %v, name %q", restored, r.IsValid(6), r.Name(6))
		}
	}
}
