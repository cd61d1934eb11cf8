package definitions

import "testing"

func TestAddMember_KeepsTheText(t *testing.T) {
	for text, want := range map[string]string{
		"# a\nname: p # b\n# c\nkey: x\n":            "# a\nname: p # b\nschemas: {T: 2}\n# c\nkey: x\n",
		"\ufeffname: p\r\nkey: x\r\n":                "\ufeffname: p\r\nschemas: {T: 2}\r\nkey: x\r\n",
		"name: o\n---\nname: p":                      "name: o\n---\nschemas: {T: 2}\nname: p",
		"name: p\nschemas: {U: 1}":                   "name: p\nschemas: {T: 2, U: 1}",
		"name: p\nschemas: {}":                       "name: p\nschemas: {T: 2}",
		"name: p\nschemas:\n  U: 1":                  "name: p\nschemas:\n  T: 2\n  U: 1",
		"{\n\t\"name\": \"p\"\n}":                    "{\n\t\"schemas\": {\"T\": 2},\n\t\"name\": \"p\"\n}",
		`{"key":"'ü'","name":"p","schemas":{"U":1}}`: `{"key":"'ü'","name":"p","schemas":{"T": 2, "U":1}}`,
		"{name: p, key: x} # a":                      "{schemas: {T: 2}, name: p, key: x} # a",
		"name: p\nschemas: &shared {U: 1}":           "", // other definitions may share it
		"\xff\xfen\x00":                              "",
	} {
		got, err := AddMember([]byte(text), "p", []string{"schemas", "T"}, "2")
		if string(got) != want || (err != nil) != (want == "") {
			t.Errorf("AddMember(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}
