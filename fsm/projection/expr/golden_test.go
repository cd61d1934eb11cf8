package expr

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write what the expressions yield into the golden corpus")

// Results must never change, or a node with a newer cel-go, Go or engine would compute different rows.
//
// Each paragraph of a golden file has an expression (lines starting with "> "), followed by its JSON result ("= "),
// evaluation error ("! ") or compile error ("? "). A line starting with "state " sets that variable for the following
// expressions.
func TestGolden(t *testing.T) {
	for engine, file := range map[int]string{Doubles: "testdata/golden.txt", Decimals: "testdata/golden-2.txt", Nulls: "testdata/golden-3.txt"} {
		t.Run(file, func(t *testing.T) { testGolden(t, engine, file) })
	}
}

func testGolden(t *testing.T, engine int, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var source []string
	state, cases := "null", 0
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		line := lines.Text()
		switch mark, rest, _ := strings.Cut(line, " "); mark {
		case ">":
			source = append(source, rest)
		case "state":
			state = rest
		case "=", "!", "?":
			cases++
			got := golden(engine, strings.Join(source, "\n"), state)
			if got != line && !*update {
				t.Errorf("%s:%d: %s\n got %s\nwant %s", file, n, strings.Join(source, "\n"), got, line)
			}
			line, source = got, nil
		}
		fmt.Fprintln(&out, line)
	}
	if cases < 80 {
		t.Errorf("%d cases are left of the corpus", cases)
	}
	if *update {
		if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func golden(engine int, source, state string) string {
	event := `{"data":{"amount":12.50,"id":12345678901234567890,"tags":["a","b"],"note":null},"stream":"account-1"}`
	p, err := Compile(engine, source, "event", "state")
	if err != nil {
		return "? " + err.Error()
	}
	e, err := Parse([]byte(event))
	if err != nil {
		return err.Error()
	}
	e.node.names = append(e.node.names, "time")
	e.node.values = append(e.node.values, TimeOf(1767225600_123456789))
	s, err := Parse([]byte(state))
	if err != nil {
		return err.Error()
	}
	v, err := p.Eval(e, s)
	if err != nil {
		return "! " + err.Error()
	}
	b, err := v.AppendJSON(nil, 64<<10)
	if err != nil {
		return "! " + err.Error()
	}
	return "= " + string(b)
}
