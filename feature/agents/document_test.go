package agents

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/internal/testutil/testbin"
)

// The settings that docs/agents.md shows connect to the nodes that the README starts.
func TestDocument_Settings(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/agents.md")
	if err != nil {
		t.Fatal(err)
	}
	cairn := filepath.Join(t.TempDir(), "cairn")
	if err := testbin.Cairn(cairn); err != nil {
		t.Fatal(err)
	}
	n := node(t)
	first := strings.TrimSuffix(regexp.MustCompile(`http://[\d.:]+/ui/`).FindString(string(readme)), "/ui/")
	settings := regexp.MustCompile("(?s)```json\n(\\{\n  \"mcpServers.*?)```").FindAllSubmatch(page, -1)
	if len(settings) != 2 {
		t.Fatalf("the page shows %d settings", len(settings))
	}
	for _, m := range settings {
		var form struct {
			MCPServers struct {
				Cairn struct {
					Command, URL string
					Args         []string
					Env          map[string]string
				}
			}
		}
		if err := json.Unmarshal([]byte(strings.ReplaceAll(string(m[1]), first, n.URL)), &form); err != nil {
			t.Fatal(err)
		}
		s := form.MCPServers.Cairn
		var transport mcp.Transport = &mcp.StreamableClientTransport{Endpoint: s.URL}
		if s.Command == "cairn" {
			program := exec.Command(cairn, s.Args...)
			for name, value := range s.Env {
				program.Env = append(program.Env, name+"="+value)
			}
			transport = &mcp.CommandTransport{Command: program}
		}
		if !strings.Contains(s.URL+s.Env["CAIRN_NODE"], n.URL) {
			t.Fatalf("not the address of the README, %s: %s", first, m[1])
		}
		a := connect(t, transport)
		if answer := a.ask("describe_log", nil); !strings.Contains(answer, "Here you may append to: task-*") {
			t.Errorf("%s", answer)
		}
		_ = a.Close()
	}
}
