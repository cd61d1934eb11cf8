package yamljson

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
)

func TestSplit(t *testing.T) {
	for document, want := range map[string]string{
		"a: 12.50\nb: 1E3\nc: -0\nd: 0.1":                               `{"a":12.5,"b":1000,"c":0,"d":0.1}`,
		"[0.0, 10.00, 1_000_000, .5, +5, 5., 0x1F, 0o17, 0b11, -1_0.5]": `[0,10,1000000,0.5,5,5,31,15,3,-10.5]`,
		"[9007199254740993, 18446744073709551615, 1e21, 1e-7]":          `[9007199254740993,18446744073709551615,1e+21,1e-7]`,
		"[+12_345678901234567890123, -.12345678901234567890123]":        `[12345678901234567890123,-0.12345678901234567890123]`,
		"[1e-400, 1e-2000000]":                                          `[1e-400,1e-2000000]`,
		"n: 12345678901234567890123":                                    `{"n":12345678901234567890123}`,
		"n: 0.12345678901234567890123":                                  `{"n":0.12345678901234567890123}`,
		"404: {}\nNotFound: {}\ntrue: 1\n1.50: 2\n007: 3":               `{"007":3,"1.50":2,"404":{},"NotFound":{},"true":1}`,
		"a: '007'\nb: \"1.50\"\nc: !!str 1.50":                          `{"a":"007","b":"1.50","c":"1.50"}`,
		"a: 2026-01-31\nb: 10:30\nc: ~\nd: True\ne: yes\nf:":            `{"a":"2026-01-31","b":"10:30","c":null,"d":true,"e":"yes","f":null}`,
		"- |\n  two\n  lines\n- >-\n  one\n  line\n- \"tab\\t\"":        `["two\nlines\n","one line","tab\t"]`,
		"a: &x {n: 1.0, m: 2}\nb: {<<: *x, m: 3}\nc: {<<: [*x], k: 4}":  `{"a":{"m":2,"n":1},"b":{"m":3,"n":1},"c":{"k":4,"m":2,"n":1}}`,
		"a: &x [1.0]\nb: *x":                                            `{"a":[1],"b":[1]}`,
		"a: &x 0x1F\n&k 1.0: *x\nc: *k\n*x : null":                      `{"0x1F":null,"1.0":31,"a":31,"c":1}`,
		"a: 1\n---\n---\nb: 2":                                          `{"a":1} {"b":2}`,
		"```yaml\r\na: |\r\n  ```\r\n```\r\n":                           `{"a":"` + "```" + `\n"}`,
		"":                                                              ``,
	} {
		got, err := Split([]byte(document), 1000)
		if string(bytes.Join(got, []byte(" "))) != want || err != nil {
			t.Errorf("%q: %s, %v; want %s", document, bytes.Join(got, []byte(" ")), err, want)
		}
	}
}

// Invalid or ambiguous YAML is rejected, including numbers with leading zeros, which YAML may read as octal.
func TestSplit_Refuses(t *testing.T) {
	for document, want := range map[string]string{
		"a: 1\nzip: 01234": "can't be written as JSON: line 2: the number 01234: write it in decimal, or quote it if it is a text: '01234'",
		"a: 0899":          "0899", "a: -0_12": "-0_12", "a: .inf": ".inf", "a: .nan": ".nan",
		"- 007":                            "007",
		"1: a\n'1': b":                     "already defined",
		"a: 1\na: 2":                       "already defined",
		"[a]: 1":                           "line 1: a key must be a text",
		"a: &x {b: *x}":                    "contains itself",
		"- +1e-99999":                      "write it in decimal",
		"```yaml\na: 1":                    "line 1: yaml: found character that cannot start any token: remove line 1",
		"// orders\n{\"a\": 1}":            "remove line 1",
		"# orders\n{\"a\": 1}\n{\"a\": 2}": "JSON has no comments",
		"a: 1\nb: 2\nc: *x\nd: 3":          "line 3: yaml: unknown anchor",
		"a: [1":                            "did not find",
		"a: !!null b":                      "cannot decode",
		"a: !!bool yes":                    "cannot decode",
		"a: x ? y : z":                     `quote a text that contains ": "`,
	} {
		if got, err := Split([]byte(document), 1000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s, %v; want %s", document, got, err, want)
		}
	}
}

// Expanding aliases stops at the size limit, without allocating the full expansion.
func TestSplit_Limit(t *testing.T) {
	aliases := strings.Repeat(", *a", 1_000)
	for name, document := range map[string]string{
		"text":      "[&a " + strings.Repeat("x", 5_000) + aliases + "]",
		"binary":    "[&a !!binary " + strings.Repeat("eHh4", 1_250) + aliases + "]",
		"number":    "[&a 1." + strings.Repeat("0", 5_000) + strings.Repeat(aliases, 5) + "]",
		"members":   "[&a {" + strings.Repeat("x", 1_000) + ": 1}" + aliases + "]",
		"documents": strings.Repeat("a: "+strings.Repeat("x", 1_000)+"\n---\n", 11),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Split([]byte(document), 10_000)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "more than 10000 bytes") {
			t.Errorf("%s: %v", name, err)
		}
		if took := after.TotalAlloc - before.TotalAlloc; took > 3<<20 {
			t.Errorf("%s: it took %d bytes", name, took)
		}
	}
}
