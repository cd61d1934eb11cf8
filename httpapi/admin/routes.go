package admin

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/attention", Handle: s.readAttention, Traits: request.TakesParams,
			ID: "readAttention", Summary: "List items that need manual intervention",
			Description: "The `parked` entries of one consumer group stay on one page, even if they exceed `limit`.",
			Params:      request.Lists(),
			Responses:   []request.Response{{Status: 200, Form: "Attention", Text: "Items for the consumer groups, projections and background tasks that the caller may see. The list may be a few seconds old."}},
		},
		{
			Method: "GET", Path: "/readyz", Handle: s.ready, Traits: request.TakesParams | request.NoToken,
			ID: "ready", Summary: "Check readiness",
			Responses: []request.Response{{Status: 200, Form: "Status", Text: "The node is ready for traffic.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "HEAD", Path: "/readyz", Handle: s.ready, Traits: request.TakesParams | request.NoToken,
			ID: "readyHead", Summary: "Check readiness",
			Responses: []request.Response{{Status: 200, Text: "The node is ready for traffic.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/healthz", Handle: s.healthy, Traits: request.TakesParams | request.NoToken,
			ID: "healthy", Summary: "Check liveness",
			Responses: []request.Response{{Status: 200, Form: "Status", Text: "The process is serving requests.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "HEAD", Path: "/healthz", Handle: s.healthy, Traits: request.TakesParams | request.NoToken,
			ID: "healthyHead", Summary: "Check liveness",
			Responses: []request.Response{{Status: 200, Text: "The process is serving requests.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/metrics", Handle: s.serveMetrics, Traits: request.TakesParams,
			ID: "metrics", Summary: "Get Prometheus metrics",
			Description: "The per-token metrics, `cairn_token_*`, require the `metrics` or `admin` permission.",
			Responses:   []request.Response{{Status: 200, Form: "text/plain=string", Text: "The metrics.", Headers: "-"}},
			NoLog:       true,
		},
		{
			Method: "GET", Path: "/v1/usage", Handle: s.readUsage, Traits: request.TakesParams | request.ForNodes,
			ID: "readUsage", Summary: "Measure resource usage by token and projection",
			Description: "A caller with the `metrics` or `admin` permission sees everything. Other callers see their own token and the projections that they may read.",
			Params: []request.Param{
				{Name: "during", Form: "string default=2s", Text: "The measurement interval, up to `1m`. With `0s`, only totals are returned."},
				{Name: "nodes", Form: "string enum=all|self default=all", Text: "With `self`, measure only the responding node."},
			},
			Responses: []request.Response{{Status: 200, Form: "Usage", Text: "The usage report, sent at the end of the interval.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/debug/pprof/{profile}", Handle: s.readProfile, Authorize: request.MayAdminister, Traits: request.TakesParams,
			ID: "readProfile", Summary: "Get a profile of this node for go tool pprof",
			Params:    []request.Param{{Name: "seconds", Form: "uint min=1 max=3600 default=30", Text: "Duration of the CPU profile (`profile`). Only one can be recorded at a time."}},
			Responses: []request.Response{{Status: 200, Form: "application/octet-stream=string", Text: "The profile.", Headers: "- Cairn-Node"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/debug/settings", Handle: s.readSettings, Authorize: request.MayAdminister,
			ID: "readSettings", Summary: "Get this node's settings, for a bug report",
			Responses: []request.Response{{Status: 200, Form: "Settings", Text: "The settings.", Headers: "- Cairn-Node"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/v1/cluster", Handle: s.clusterStatus,
			ID: "clusterStatus", Summary: "Get the cluster status",
			Description: "The node queries all members. A polling client can send `Cache-Control: max-age=3` to accept a response that is up to 3 seconds old.",
			Responses:   []request.Response{{Status: 200, Form: "Cluster", Text: "The cluster as this node sees it."}},
			NoLog:       true,
		},
		{
			Method: "POST", Path: "/v1/cluster/transfer", Handle: s.transfer, Authorize: request.MayAdminister, Traits: request.Writes,
			ID: "transfer", Summary: "Transfer Raft leadership",
			Body:      "TransferJson",
			BodyText:  "The target node. Send `{}` to transfer to any other voter.",
			Responses: []request.Response{{Status: 204, Text: "Another node is now the leader."}},
		},
		{
			Method: "POST", Path: "/v1/cluster/upgrade", Handle: s.upgrade, Authorize: request.MayAdminister, Traits: request.Writes,
			ID: "upgradeCluster", Summary: "Raise the cluster version now, or hold it",
			Description: "Until the cluster version is raised, every node can be rolled back to its previous release. The version is raised " +
				"automatically some time after the last node is upgraded.",
			Body:      "UpgradeClusterJson",
			BodyText:  "With `hold`, the version stays unchanged until this request is sent again without `hold`.",
			Responses: []request.Response{{Status: 204, Text: "The latest version that all nodes support is active or, with `hold`, automatic upgrades are suspended."}},
			NoLog:     true,
		},
		{
			Method: "PUT", Path: "/v1/cluster/size", Handle: s.resize, Authorize: request.MayAdminister, Traits: request.Writes,
			ID: "resizeCluster", Summary: "Set the target number of voters",
			Description: "Nodes are promoted or demoted one at a time, and the leader remains a voter. Additional nodes are spares (non-voters) that " +
				"replicate all data. A spare replaces a dead voter. An even number of voters tolerates no more failures than the next lower " +
				"odd number.",
			Body:      "ResizeClusterJson",
			Responses: []request.Response{{Status: 204, Text: "The new size is committed to the log."}},
			NoLog:     true,
		},
		{
			Method: "DELETE", Path: "/v1/cluster/members/{id}", Handle: s.removeMember, Authorize: request.MayAdminister, Traits: request.Writes,
			ID: "removeMember", Summary: "Permanently remove a node from the cluster",
			Description: "Accepts a node ID or a Raft server ID. If the node lost its disk and rejoined, its node ID refers to the old, dead server. " +
				"Once a server has been removed, its node ID no longer removes another server, so repeating a request is safe: " +
				"the response is then `cluster-conflict`, and names the server ID to use instead.",
			Responses: []request.Response{{Status: 204, Text: "The node is removed.", Headers: "Cairn-Server"}},
		},
		{
			Method: "GET", Path: "/v1/segments", Handle: s.logFiles, Authorize: mayBackUp, Traits: request.TakesParams | request.ForNodes,
			ID: "logFiles", Summary: "List the log's segment files",
			Description: "The log can grow between pages, so use `position` and `end_hash` of the last page.",
			Params:      request.Lists(),
			Responses:   []request.Response{{Status: 200, Form: "LogFiles", Text: "The files that contain the log up to and including `Cairn-Position`."}},
		},
		{
			Method: "GET", Path: "/v1/segments/{name}", Handle: s.readSegment, Authorize: mayBackUp, Traits: request.ForNodes,
			ID: "readSegment", Summary: "Download a segment file",
			Description: "Used for backups, repairs and nodes that are catching up. All downloads share a bandwidth limit. In a sealed segment, only " +
				"erased or deleted payloads are ever overwritten. The hash in the segment list does not cover payloads, which have their own " +
				"checksums in the file.",
			Params: []request.Param{{Name: "Range", Form: "string example=bytes=0-1048575", Text: "The byte range to return (RFC 9110)."}},
			Responses: []request.Response{
				{Status: 200, Form: "application/octet-stream=string", Text: "The file.", Headers: "- Cairn-Node"},
				{Status: 206, Form: "application/octet-stream=string", Text: "The requested range. Multiple ranges are returned as `multipart/byteranges`, each with its own `Content-Range`.", Headers: "- Content-Range Cairn-Node"},
				{Status: 416, Form: "application/problem+json=Problem", Text: "The range is outside the file. `Content-Range` gives the file's size.", Headers: "-"},
			},
		},
		{
			Method: "HEAD", Path: "/v1/segments/{name}", Handle: s.readSegment, Authorize: mayBackUp,
			ID: "readSegmentHead", Summary: "Get the size of a segment file",
			Responses: []request.Response{{Status: 200, Text: "The file exists. `Content-Length` is its size.", Headers: "- Cairn-Node"}},
		},
		{
			Method: "POST", Path: "/v1/snapshots", Handle: s.takeSnapshot, Authorize: request.MayAdminister,
			ID: "takeSnapshot", Summary: "Take a snapshot of this node",
			Description: "The snapshot includes at least everything that this node had applied when the request arrived.",
			Body:        "map[string]any",
			BodyText:    "The body is ignored, but the Content-Type is required.",
			Responses:   []request.Response{{Status: 201, Form: "Snapshot", Text: "The latest snapshot, which another request may have triggered."}},
		},
		{
			Method: "POST", Path: "/v1/backups", Handle: s.backedUp, Authorize: mayBackUp,
			ID: "noteBackup", Summary: "Record a completed backup",
			Description: "`cairn backup` calls this route. The node exports the time as cairn_backup_timestamp_seconds until it restarts, and tries to " +
				"record it in the log for the cluster status.",
			Body:      "map[string]any",
			BodyText:  "The body is ignored, but the Content-Type is required.",
			Responses: []request.Response{{Status: 204, Text: "The backup is recorded."}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/v1/snapshots/{id}/state/{name}", Handle: s.readState, Authorize: request.MayAdminister, Traits: request.ForNodes,
			ID: "readState", Summary: "Download a state file of the latest snapshot, or of one that is being transferred",
			Params: []request.Param{{Name: "Range", Form: "string example=bytes=0-1048575", Text: "The byte range to return (RFC 9110)."}},
			Responses: []request.Response{
				{Status: 200, Form: "application/octet-stream=string", Text: "The file.", Headers: "- Cairn-Node"},
				{Status: 206, Form: "application/octet-stream=string", Text: "The requested range. Multiple ranges are returned as `multipart/byteranges`, each with its own `Content-Range`.", Headers: "- Content-Range Cairn-Node"},
				{Status: 416, Form: "application/problem+json=Problem", Text: "The range is outside the file. `Content-Range` gives the file's size.", Headers: "-"},
			},
		},
		{
			Method: "HEAD", Path: "/v1/snapshots/{id}/state/{name}", Handle: s.readState, Authorize: request.MayAdminister,
			ID: "readStateHead", Summary: "Get the size of a snapshot's state file",
			Responses: []request.Response{{Status: 200, Text: "The file exists. `Content-Length` is its size.", Headers: "- Cairn-Node"}},
		},
	}
}
