package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/feature/archive"
)

// readKin collects the erasures, extracts and token revocations that related logs in the same location recorded after they
// diverged from the log being restored.
func (r *restore) readKin(ctx context.Context) error {
	if r.survey == nil {
		return nil
	}
	kin := r.survey.Kin(r.chosen)
	r.unseen = r.survey.Unseen
	for _, l := range kin.Rivals {
		r.rivals = append(r.rivals, l.Place)
	}
	for _, log := range r.chosen.WipedBy {
		if !slices.ContainsFunc(kin.Later, func(l *archive.Summary) bool { return l.Log == log }) {
			r.wipedByLogID = log
		}
	}

	logs := kin.Later
	if r.KeepTokens {
		logs = slices.Concat(logs, kin.Ancestors)
	}

	r.laterExtracts = map[uint64]event.Extract{}
	later := map[*archive.Summary]revocations{}
	for i, l := range logs {
		common := r.survey.Common(r.chosen, l)
		if common >= l.Stored {
			continue
		}

		isLater := i < len(kin.Later)
		read := uint64(0)
		revoked := newRevocations()
		d, err := r.survey.Open(ctx, l)
		if err == nil {
			err = d.Each(common+1, func(e *event.Event) error {
				read++
				if err := revoked.note(e, common); err != nil {
					return err
				}
				if event.IsErasure(e) && isLater {
					return r.noteErased(ownCopy(e), common)
				}
				if event.IsExtraction(e) && isLater {
					return r.noteExtracts(e, common)
				}
				return nil
			})
		}
		if err != nil {
			return fmt.Errorf("look for erasures and revoked tokens in %s: %w", l.Place, err)
		}

		r.addRevocations(revoked, common)
		// Take user bans only from later logs. The log being restored has already inherited the bans of its ancestors. It may since
		// have lifted or erased one, and taking the ancestor's ban again would undo that.
		if isLater {
			later[l] = revoked
		}
		if common+read < l.Stored {
			r.unseen = errors.Join(r.unseen, fmt.Errorf("%s is damaged", l.Place))
		}
	}
	r.addBans(kin.Later, later)
	return nil
}

// noteExtracts records the extracts that a successor of the backup's log has stored for the events up to position common.
func (r *restore) noteExtracts(e *event.Event, common uint64) error {
	extracts, err := event.DecodeExtraction(e)
	for _, x := range extracts {
		if x.Position <= common {
			r.laterExtracts[x.Position] = x
		}
	}
	return err
}

// noteErased records an erasure made in a successor of the backup's log. It applies only up to common, the last position that both share.
func (r *restore) noteErased(e event.Event, common uint64) error {
	body, err := event.DecodeErasure(&e)
	if err != nil {
		return err
	}
	for _, position := range body.Reduced {
		if !r.laterExtracts[position].Described { // rules would take a removed field for one that the event never had
			delete(r.laterExtracts, position)
		}
	}
	body.Positions = slices.DeleteFunc(body.Positions, func(p uint64) bool { return p > common })
	if len(body.Positions) == 0 {
		return nil
	}
	e.Data, err = json.Marshal(body)
	r.laterErasures = append(r.laterErasures, e)
	return err
}
