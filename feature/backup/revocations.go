package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/fsm"
)

// A revoked token must stay revoked after a point-in-time restore. If the restore keeps tokens, the new log therefore
// starts with the revocations from after the restore point. A user who was both added and revoked after that point is
// added and revoked again, because they could otherwise sign in as a new user.

// revocations holds the token revocations and added users that one log records after some position.
type revocations struct {
	numbers map[uint64]bool            // revoked tokens, by number (the position of the event that created the token)
	users   map[uint64]event.UserAdded // added users, by token number
	erased  map[uint64]bool            // token numbers of the added users whose events were erased
}

func newRevocations() revocations {
	return revocations{numbers: map[uint64]bool{}, users: map[uint64]event.UserAdded{}, erased: map[uint64]bool{}}
}

func revokedToken(e *event.Event) (uint64, error) {
	var body event.TokenRevoked
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return 0, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	return body.Number, nil
}

// note records e if it comes after position and revokes a token, adds a user or erases one.
func (v revocations) note(e *event.Event, position uint64) error {
	switch {
	case e.Position <= position:
	case e.Erased:
		if e.Stream == event.StreamAccess {
			v.erased[e.Position] = true
		}
	case event.IsErasure(e):
		body, err := event.DecodeErasure(e)
		if err != nil {
			return err
		}
		for _, erased := range body.Positions {
			if _, isUser := v.users[erased]; isUser {
				v.erased[erased] = true
			}
		}
	case e.Stream == event.StreamAccess && e.Type == event.TypeTokenRevoked:
		number, err := revokedToken(e)
		if err != nil {
			return err
		}
		v.numbers[number] = true
	case e.Stream == event.StreamAccess && e.Type == event.TypeUserAdded:
		var user event.UserAdded
		if err := json.Unmarshal(e.Data, &user); err != nil {
			return fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		v.users[e.Position] = user
	}
	return nil
}

// banned returns the users that are revoked, and were neither admitted again nor erased.
func (v revocations) banned() (users []event.UserAdded) {
	seen := map[string]bool{}
	numbers := slices.Sorted(maps.Keys(v.users))
	for _, number := range slices.Backward(numbers) { // only the newest entry of each subject counts
		user := v.users[number]
		isRevoked := v.numbers[number] || user.Banned
		if isRevoked && !v.erased[number] && !seen[string(user.Subject)] {
			users = append(users, user)
		}
		seen[string(user.Subject)] = true
	}
	return users
}

// addRevocations merges another log's revocations of tokens created up to common, the last position that both logs
// share.
func (r *restore) addRevocations(other revocations, common uint64) {
	for number := range other.numbers {
		if number <= common {
			r.revoked.numbers[number] = true
		}
	}
}

// addBans collects the users that later logs revoked, except users that any of those logs erased.
func (r *restore) addBans(logs []*archive.Summary, found map[*archive.Summary]revocations) {
	for _, l := range logs {
		for other, revoked := range found {
			common := r.survey.Common(l, other)
			maps.DeleteFunc(found[l].users, func(number uint64, _ event.UserAdded) bool { return number <= common && revoked.erased[number] })
		}
		r.bannedElsewhere = append(r.bannedElsewhere, found[l].banned()...)
	}
}

// toRevoke returns the restored tokens that the new log must revoke.
func (r *restore) toRevoke() []uint64 {
	if !r.KeepTokens {
		return nil
	}
	numbers := slices.Sorted(maps.Keys(r.revoked.numbers))
	return slices.DeleteFunc(numbers, func(number uint64) bool { return number > r.restorePosition })
}

// toBan returns the users that the new log must add and revoke, each subject once.
func (r *restore) toBan(clusterVersion uint32) []event.UserAdded {
	// Users can sign in only from ClusterVersionSignIn, so an older log needs no bans.
	if !r.KeepTokens || clusterVersion < event.ClusterVersionSignIn {
		return nil
	}
	maps.DeleteFunc(r.revoked.users, func(number uint64, _ event.UserAdded) bool {
		return number <= r.restorePosition || r.knownErasures.Erased(number)
	})

	seen := map[string]bool{}
	banned := append(r.revoked.banned(), r.bannedElsewhere...)
	return slices.DeleteFunc(banned, func(user event.UserAdded) bool {
		isDuplicate := seen[string(user.Subject)]
		seen[string(user.Subject)] = true
		return isDuplicate
	})
}

// applyRevocations revokes the tokens from toRevoke and the users from toBan, in a restore that copies whole files. It
// applies Raft entries starting after index, and returns the last index.
func (r *restore) applyRevocations(m *fsm.Machine, index uint64) (uint64, error) {
	apply := func(typ string, body any) (any, error) {
		command, err := event.SystemCommand(event.StreamAccess, typ, body)
		if err != nil {
			return nil, err
		}
		if m.Access().Required() { // with authentication enabled, the command needs an author
			command.Append.ByNumber = event.ByOperator
		}
		index++
		encoded := event.EncodeCommand(nil, &command)
		entry := event.EncodeEntry(nil, r.Now().UnixNano(), [][]byte{encoded})
		return m.Apply(&raft.Log{Index: index, Term: firstTerm, Data: entry}), nil
	}

	revoke := func(number uint64) error {
		if !m.Access().IsValid(number) {
			return nil
		}
		outcome, err := apply(event.TypeTokenRevoked, event.TokenRevoked{Number: number})
		if err == nil && m.Access().IsValid(number) {
			return fmt.Errorf("the token of position %d was revoked later, but the new log refuses that: %+v", number, outcome)
		}
		r.stillRevoked++
		return err
	}

	for _, number := range r.toRevoke() {
		if err := revoke(number); err != nil {
			return 0, err
		}
	}

	// Adding a banned user stores their name, so toBan must omit the users that later logs erased. A restore that copies whole files
	// has not looked for those users yet, so do that now.
	for i := range r.laterErasures {
		if err := r.revoked.note(&r.laterErasures[i], 0); err != nil {
			return 0, err
		}
	}

	for _, user := range r.toBan(m.ClusterVersion()) {
		if err := revoke(m.Access().User(user.Subject)); err != nil {
			return 0, err
		}
		// A ban is stored as a revoked user, so a user that the restored log does not know must be added first.
		//
		// If user.Banned is set, the original event was written to keep a ban while the user's name was erased. Repeat it even if the
		// restored log knows the user. That user's event still has the name and may be erased later, which would otherwise lift the
		// ban.
		if m.Access().User(user.Subject) == 0 || user.Banned {
			user.Banned = user.Banned && m.ClusterVersion() >= event.ClusterVersionBans
			_, user.Checked = m.Applied()
			if m.Access().Find(user.Name) != nil {
				user.Name = fmt.Sprintf("%s~%d", user.Name, user.Checked)
			}
			outcome, err := apply(event.TypeUserAdded, user)
			if err != nil {
				return 0, err
			}
			if m.Access().User(user.Subject) == 0 {
				return 0, fmt.Errorf("the user %q was revoked later, but the new log refuses that: %+v", user.Name, outcome)
			}
		}
		if err := revoke(m.Access().User(user.Subject)); err != nil {
			return 0, err
		}
	}
	return index, nil
}

// appendRevocations is the counterpart of applyRevocations for a restore that rewrites events.
func (c *copying) appendRevocations() error {
	numbers := c.toRevoke()
	for _, user := range c.toBan(c.clusterVersion) {
		c.accessStreamVersion++
		e, err := c.appendEvent(event.StreamAccess, event.TypeUserAdded, c.accessStreamVersion, user)
		if err != nil {
			return err
		}
		numbers = append(numbers, e.Position)
	}

	for _, number := range numbers {
		c.accessStreamVersion++
		if _, err := c.appendEvent(event.StreamAccess, event.TypeTokenRevoked, c.accessStreamVersion, event.TokenRevoked{Number: number}); err != nil {
			return err
		}
		c.stillRevoked++
	}
	return nil
}
