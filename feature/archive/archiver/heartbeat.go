package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/feature/archive"
)

// archiveSurveys is the number of heartbeats after which the archive location is surveyed even if nothing appears to
// have changed: an hour by default.
const archiveSurveys = 60

// heartbeats holds the active uploader's heartbeat schedule and its last survey of the other logs in the archive
// location.
type heartbeats struct {
	next       time.Time
	neighbours string // result of Neighbours at the last survey
	surveyIn   int    // heartbeats until the next survey
	doubt      string // warning if a restore might not select this log by default
	err        error  // result of the last survey
}

// beat uploads a heartbeat if one is due. Without heartbeats, a restored copy would mistake an idle cluster for a lost
// one.
func (a *Archiver) beat(ctx context.Context) error {
	h := &a.heartbeats
	if time.Now().Before(h.next) || a.through == 0 {
		return nil
	}
	err := a.storeBeat(ctx)
	if errors.Is(err, archive.ErrNotRead) {
		a.through = 0 // force an upload, which reloads the listing
		return nil
	}
	if err != nil {
		return err
	}

	h.next = time.Now().Add(archiveHeads * a.every)
	h.err = nil
	if err := h.survey(ctx, a.archive); err != nil {
		h.err = fmt.Errorf("survey the other logs in the archive: %w", err)
	}
	return nil
}

// storeBeat uploads a heartbeat with the last recovery point that this node announced.
func (a *Archiver) storeBeat(ctx context.Context) error {
	_, began, err := a.lastRestore()
	if err != nil {
		return err
	}
	var complete time.Time
	if a.own.Moment > 0 {
		complete = time.Unix(0, a.own.Moment)
	}
	return a.archive.Beat(ctx, archiveHeads*a.every, began, complete)
}

// survey checks whether a restore would select this log. It skips the check if the other logs are unchanged and no
// survey is due.
func (h *heartbeats) survey(ctx context.Context, a *archive.Archiver) error {
	neighbours, err := a.Neighbours(ctx)
	h.surveyIn--
	if err != nil {
		return err
	}
	if neighbours == h.neighbours && h.surveyIn > 0 {
		return nil
	}

	doubt := ""
	if neighbours != "" {
		if doubt, err = a.Doubt(ctx); err != nil {
			return err
		}
	}
	h.neighbours = neighbours
	h.surveyIn = archiveSurveys
	h.doubt = doubt
	return nil
}
