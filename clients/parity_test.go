package clients

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// methods maps an OpenAPI operation to the method that provides its capability in Go, TypeScript and Python.
var methods = map[string][3]string{
	"appendToStream":           {"Append", "append", "append"},
	"append":                   {"AppendMany", "append", "append"},
	"readStream":               {"ReadStream", "read", "read"},
	"readEvents":               {"Events", "read", "read"},
	"readEvent":                {"Event", "event", "event"},
	"readVersion":              {"EventAt", "eventAt", "event_at"},
	"readID":                   {"EventByID", "eventById", "event_by_id"},
	"readEventChanges":         {"EventChanges", "eventChanges", "event_changes"},
	"readEventGroups":          {"EventGroups", "eventGroups", "event_groups"},
	"readReceipt":              {"Receipt", "receipt", "receipt"},
	"headStream":               {"Head", "head", "head"},
	"deleteStream":             {"Delete", "delete", "delete"},
	"deleteStreams":            {"DeleteStreams", "deleteStreams", "delete_streams"},
	"query":                    {"Query", "query", "query"},
	"readCounts":               {"Count", "count", "count"},
	"listNames":                {"Names", "names", "names"},
	"listStreams":              {"Streams", "streams", "streams"},
	"streamState":              {"StreamState", "streamState", "stream_state"},
	"readRow":                  {"Row", "row", "row"},
	"rowHistory":               {"RowHistory", "rowHistory", "row_history"},
	"readRows":                 {"Rows", "rows", "rows"},
	"readRowChanges":           {"FollowRows", "followRows", "follow_rows"},
	"tryProjection":            {"TryProjection", "tryProjection", "try_projection"},
	"defineProjection":         {"DefineProjection", "defineProjection", "define_projection"},
	"readProjection":           {"Projection", "projection", "projection"},
	"deleteProjection":         {"DeleteProjection", "deleteProjection", "delete_projection"},
	"listProjections":          {"Projections", "projections", "projections"},
	"leaseEvents":              {"Work", "work", "work"},
	"settleEvents":             {"Work", "work", "work"},
	"defineGroup":              {"DefineGroup", "defineGroup", "define_group"},
	"readGroup":                {"Group", "group", "group"},
	"deleteGroup":              {"DeleteGroup", "deleteGroup", "delete_group"},
	"listGroups":               {"Groups", "groups", "groups"},
	"pauseGroup":               {"PauseGroup", "pauseGroup", "pause_group"},
	"resumeGroup":              {"ResumeGroup", "resumeGroup", "resume_group"},
	"seekGroup":                {"SeekGroup", "seekGroup", "seek_group"},
	"listDelayed":              {"Delayed", "delayed", "delayed"},
	"listParked":               {"Parked", "parked", "parked"},
	"retryParked":              {"RetryParked", "retryParked", "retry_parked"},
	"dropParked":               {"DropParked", "dropParked", "drop_parked"},
	"registerSchema":           {"RegisterSchema", "registerSchema", "register_schema"},
	"readSchema":               {"Schema", "schema", "schema"},
	"listTypes":                {"Types", "types", "types"},
	"erase":                    {"Erase", "erase", "erase"},
	"listErasures":             {"Erasures", "erasures", "erasures"},
	"readErasure":              {"Erasure", "erasure", "erasure"},
	"setExpiry":                {"Expire", "expire", "expire"},
	"endExpiry":                {"EndExpiry", "expire", "expire"},
	"listExpiry":               {"Expiry", "expiry", "expiry"},
	"listTimers":               {"Timers", "timers", "timers"},
	"readTimer":                {"Timer", "timer", "timer"},
	"cancelTimer":              {"CancelTimer", "cancelTimer", "cancel_timer"},
	"clusterStatus":            {"Cluster", "cluster", "cluster"},
	"whoAmI":                   {"WhoAmI", "whoAmI", "who_am_i"},
	"reportProcess":            {"ReportProcess", "process", "process"},
	"defineProcesses":          {"DefineProcesses", "defineProcess", "define_process"},
	"cancelProcess":            {"CancelProcess", "cancelProcess", "cancel_process"},
	"endProcess":               {"EndProcess", "endProcess", "end_process"},
	"wakeProcess":              {"WakeProcess", "wakeProcess", "wake_process"},
	"retryProcess":             {"RetryProcess", "retryProcess", "retry_process"},
	"rerunProcess":             {"RerunProcess", "rerunProcess", "rerun_process"},
	"listProcessCancellations": {"ProcessCancellations", "processCancellations", "process_cancellations"},
}

// omitted lists the operations that clients need not provide, with the reason. The Go client has many of them for the CLI.
var omitted = []struct{ reason, operations string }{
	{"cluster administration is done with the CLI", "transfer resumeWork upgradeCluster resizeCluster removeMember"},
	{"cairn apply releases a folder of definitions", "tryRelease compareRelease stageRelease readRelease abandonRelease"},
	{"a known gap: TypeScript and Python manage access only through request()", "listTokens createToken revokeToken limitToken admitUser listProviders setProvider removeProvider"},
	{"operators list finished workflows with the CLI or the web UI", "listFinishedProcesses"},
	{"operators start skipped workflows with the CLI; applications append a start event", "startProcess"},
	{"people and agents review decisions with the web UI, the CLI or MCP", "readEventDecision"},
	{"only the CLI and the web UI sign users in", "howToSignIn signIn"},
	{"only backup and repair tools transfer files", "logFiles readSegment readSegmentHead takeSnapshot noteBackup readState readStateHead"},
	{"monitoring systems call these directly", "ready readyHead healthy healthyHead metrics"},
	{"these diagnose a whole node or cluster for its operator", "readAttention readRefusals readUsage readSettings readProfile"},
	{"clients use it at most internally; applications get an error if they exceed a limit", "getLimits"},
	{"these are inputs of the proof verifier, which only Go has; other clients fetch a receipt for the CLI to verify", "readRecord treeHead treeInclusion treeConsistency treeCheckpoint treeTile readKeys"},
	{"it multiplexes ordinary reads, and adds no capability", "readLines"},
	{"package managers, code generators and MCP hosts call these", "clientPackage openapi callTool"},
}

// A new operation fails this test until all clients provide it, or a reason is recorded.
func TestParity_Operations(t *testing.T) {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(read(t, "../httpapi/openapi.json")), &document); err != nil {
		t.Fatal(err)
	}
	entries := map[string]int{}
	for operation := range methods {
		entries[operation]++
	}
	for _, group := range omitted {
		for operation := range strings.FieldsSeq(group.operations) {
			entries[operation]++
		}
	}
	for path, operations := range document.Paths {
		delete(operations, "parameters") // shared by the operations of the path
		for method, raw := range operations {
			var o struct{ OperationID string }
			if err := json.Unmarshal(raw, &o); err != nil {
				t.Fatal(err)
			}
			if n := entries[o.OperationID]; n != 1 {
				t.Errorf("%s (%s %s) has %d entries in methods and omitted, want 1", o.OperationID, method, path, n)
			}
			delete(entries, o.OperationID)
		}
	}
	for operation := range entries {
		t.Errorf("%s is not in the OpenAPI document", operation)
	}
}

func TestParity_Methods(t *testing.T) {
	for i, c := range []struct{ files, class, method string }{
		{"../client/*.go", `(?m)^func \(c \*Client\) .*`, `Client\) (\w+)`},
		{"typescript/dist/*.d.ts", `(?s)class Client[ <].*?\n}`, `(?m)^    (\w+)[(<]`},
		{"python/cairn_events/_client.py", `(?s)\nclass Cairn:.*?\n\n\n`, `(?m)^    (?:def )?(\w+)(?:\(| = _)`},
	} {
		files, err := filepath.Glob(c.files)
		if err != nil {
			t.Fatal(err)
		}
		class, method, declared := regexp.MustCompile(c.class), regexp.MustCompile(c.method), map[string]bool{}
		for _, file := range files {
			source := strings.Join(class.FindAllString(read(t, file), -1), "\n")
			for _, m := range method.FindAllStringSubmatch(source, -1) {
				declared[m[1]] = true
			}
		}
		for operation, names := range methods {
			if !declared[names[i]] {
				t.Errorf("%s: %s declares no client method %s", operation, c.files, names[i])
			}
		}
	}
}
