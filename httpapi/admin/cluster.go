package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/event"
	"cairn/httpapi/request"
	"cairn/internal/nodeid"
	"cairn/internal/space"
)

// cachedStatus is a cached response of GET /v1/cluster. It is immutable once stored.
type cachedStatus struct {
	asked    time.Time
	log      string
	position uint64
	body     []byte
}

// clusterStatus handles GET /v1/cluster. It queries every member, so polling clients can send Cache-Control: max-age to
// accept a cached response.
func (s *Service) clusterStatus(x *request.Exchange) error {
	cached := s.status.Load()
	if cached != nil && time.Since(cached.asked) < maxAge(x) && cached.log == s.Reads.LogID() {
		x.SetPosition(cached.position)
		return x.Answer(http.StatusOK, cached.body)
	}

	ctx := x.Within(request.DefaultTimeout)
	// Read the position first, because the status may not reflect later events.
	fresh := cachedStatus{asked: time.Now(), log: s.Reads.LogID(), position: s.Applied()}
	x.SetPosition(fresh.position)
	status := statusOf(s.Cluster.Status(ctx))
	status.Ancestors = s.Reads.Ancestors()
	if status.Ancestors == nil {
		status.Ancestors = []event.Ancestor{}
	}

	status.Time = s.ClusterTime().UTC()
	status.Held = s.Reads.Resting()
	var err error
	status.Backup, err = s.lastBackup(x.Request.Context())
	if err != nil {
		return err
	}

	status.Removed, err = s.removed()
	if err != nil {
		return err
	}
	if !x.Caller.MayReadAll() { // an error may name the streams of other teams
		for i := range status.FailingTasks {
			status.FailingTasks[i].Error = ""
		}
	}

	body, err := json.Marshal(status)
	if err != nil {
		return fmt.Errorf("encode status: %w", err)
	}
	fresh.body = request.Newline(body)
	// Do not cache a response that depends on the caller, or one for which some members had no time to respond.
	if ctx.Err() == nil && len(status.FailingTasks) == 0 {
		s.status.Store(&fresh)
	}
	return x.Answer(http.StatusOK, fresh.body)
}

// removed returns the position of the newest event about erasures or deletions, 0 if there is none.
func (s *Service) removed() (newest uint64, err error) {
	v := s.Reads.View(0)
	defer v.Close()
	for _, stream := range [...]string{event.StreamErasures, event.StreamDeletions} {
		head, err := v.Head(stream)
		if err != nil {
			return 0, err
		}
		newest = max(newest, head.Last)
	}
	return newest, nil
}

// maxAge returns the request's Cache-Control max-age (RFC 9111), or 0 if there is none.
func maxAge(x *request.Exchange) time.Duration {
	for _, header := range x.Request.Header["Cache-Control"] {
		for directive := range strings.SplitSeq(header, ",") {
			text, ok := strings.CutPrefix(strings.TrimSpace(directive), "max-age=")
			if !ok {
				continue
			}
			seconds, err := strconv.ParseUint(text, 10, 31)
			if err == nil {
				return time.Duration(seconds) * time.Second
			}
		}
	}
	return 0
}

// statusOf converts a cluster status to its API representation, which identifies members by node ID.
func statusOf(s cluster.Status) api.Cluster {
	status := api.Cluster{
		Log:            s.Log,
		Leader:         nodeid.Of(s.Leader),
		Term:           s.Term,
		Size:           s.Size,
		Survives:       s.Survives,
		Members:        make([]api.Member, len(s.Members)),
		ClusterVersion: s.ClusterVersion,
		Upgrade:        (*api.Upgrade)(s.Upgrade),
		UpgradeHeld:    s.UpgradeHeld,
		Secret:         (*api.SecretUse)(s.Secret),
		Zones:          (*api.Zones)(s.Zones),
		TimeAhead:      seconds(s.TimeAhead),
		DiskFull:       s.DiskFull,
		Reason:         s.Reason,
	}

	for i, member := range s.Members {
		status.Members[i] = api.Member{
			ID:                 nodeid.Of(member.ID),
			Server:             member.ID,
			HTTP:               member.HTTP,
			Role:               string(member.Role),
			Alive:              member.Alive,
			Applied:            member.Applied,
			Lag:                member.Lag,
			Version:            member.Version,
			Zone:               member.Zone,
			ClockOff:           seconds(member.ClockOff),
			Disk:               diskOf(member.Room),
			Error:              member.Failure,
			Repair:             member.Repair,
			CertificateExpires: member.CertificateExpires.UTC(),
			Standby:            member.Standby,
		}
		if member.Standby && status.Members[i].Role == "non-voter" {
			status.Members[i].HTTP = ""
			status.Members[i].StandbyHTTP = member.HTTP
		}
		for _, f := range member.FailingTasks {
			if !member.Alive { // its last report is outdated
				break
			}
			status.FailingTasks = append(status.FailingTasks, api.FailingTask{
				Node:  nodeid.Of(member.ID),
				Task:  f.Task,
				Since: f.Since,
				Error: f.Error,
			})
		}
		if member.Archive != nil {
			status.Members[i].ArchiveError = member.Archive.Failure
		}
	}

	for _, p := range s.Problems {
		status.Problems = append(status.Problems, api.ClusterProblem(p))
	}
	status.Archive = archiveOf(&s)
	return status
}

// archiveOf returns the archive's status, or nil if no node has an archive. Only the progress of a live node that is
// currently archiving counts, because the other nodes would not notice if the archive had lost data since their last
// upload. While that node fails, however, the last point that a failing node knows is the best there is.
//
// A standby may have a separate archive, so its progress counts only if no other node has one.
func archiveOf(s *cluster.Status) *api.Archive {
	var newest *api.Archive
	var notices []string
	votersArchive := slices.ContainsFunc(s.Members, func(m membership.Member) bool { return m.Archive != nil && !m.Standby })
	isOutage := !slices.ContainsFunc(s.Members, func(m membership.Member) bool {
		return m.Alive && m.Archive != nil && m.Archive.Active && m.Archive.Failure == ""
	})
	for _, m := range s.Members {
		if m.Archive == nil {
			continue
		}
		notice := m.Archive.Notice
		if m.Alive && notice != "" && !slices.Contains(notices, notice) {
			notices = append(notices, notice)
		}
		a := api.Archive{Node: nodeid.Of(m.ID)}
		counts := m.Archive.Active || isOutage && m.Archive.Failure != ""
		if m.Alive && counts && m.Archive.Moment > 0 {
			a.Position = m.Archive.Position
			a.Restorable = time.Unix(0, m.Archive.Moment).UTC()
		}
		if m.Standby && votersArchive {
			if !a.Restorable.IsZero() {
				notices = append(notices, fmt.Sprintf("only the standby %s is archiving, and has reached position %d: if it uses a separate location, the voters' archive is out of date", a.Node, a.Position))
			}
			continue
		}
		if newest == nil || a.Position > newest.Position || a.Position == newest.Position && a.Restorable.After(newest.Restorable) {
			newest = &a
		}
	}
	if newest != nil {
		newest.Notice = strings.Join(notices, "; ")
	}
	return newest
}

// diskOf converts free disk space to its API representation. It returns nil if the space is unknown.
func diskOf(r space.Room) *api.Disk {
	d := &api.Disk{Free: r.Free, Reserve: r.Reserve, State: "ok", Cause: r.Cause}
	switch {
	case r == space.Room{}:
		return nil
	case r.Full:
		d.State = "full"
	case r.Low:
		d.State = "low"
	}
	return d
}

// seconds converts d to seconds with millisecond precision.
func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

// transfer handles POST /v1/cluster/transfer.
func (s *Service) transfer(x *request.Exchange) error {
	to := ""
	if err := x.Body.ReadMember("to", func(d *event.Decoder) error { return d.Text(&to) }); err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	x.LogAct("transfer the leadership", "to", request.Clip(to))
	if err := s.Cluster.Transfer(ctx, to); err != nil {
		err = s.NotFound(err, fmt.Sprintf("there is no voting member %q, and only a voter can lead", request.Clip(to)))
		return s.ChangeErrorWith(err, "the cluster status shows the leader")
	}
	return x.AnswerNothing()
}

// removeMember handles DELETE /v1/cluster/members/{id}.
func (s *Service) removeMember(x *request.Exchange) error {
	id, err := x.PathText("id")
	if err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	x.LogAct("remove a member", "member", request.Clip(id))
	server, err := s.Cluster.Remove(ctx, id)
	if err != nil {
		advice := "it is safe to retry"
		if server != "" { // the leader may drop a dead server meanwhile, after which the node ID selects its successor
			advice += " with the server ID " + server
		}
		return s.ChangeErrorWith(s.NotFound(err, fmt.Sprintf("there is no member %q", request.Clip(id))), advice)
	}
	x.Header()["Cairn-Server"] = []string{server}
	return x.AnswerNothing()
}

// resize handles PUT /v1/cluster/size.
func (s *Service) resize(x *request.Exchange) error {
	var size uint32
	if err := x.Body.ReadMember("size", func(d *event.Decoder) error { return d.Uint32(&size) }); err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	x.LogAct("set the size of the cluster", "size", size)
	if err := s.Cluster.Resize(ctx, int(size)); err != nil {
		return s.ChangeError(err)
	}
	return x.AnswerNothing()
}

// upgrade handles POST /v1/cluster/upgrade.
func (s *Service) upgrade(x *request.Exchange) error {
	hold := false
	if err := x.Body.ReadMember("hold", func(d *event.Decoder) error { return d.Bool(&hold) }); err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	x.LogAct("upgrade the cluster", "hold", hold)
	if err := s.Cluster.Upgrade(ctx, hold); err != nil {
		return s.ChangeError(err)
	}
	return x.AnswerNothing()
}
