package health

import "slices"

// Quorum tells which voters of one Raft configuration suffice, given their speed and their links. Without evidence of a fault,
// any majority does.
type Quorum struct{ e Evidence }

// Quorum applies the evidence to the given voters, which may be more recent than its own.
func (e *Evidence) Quorum(voters []string) *Quorum {
	return &Quorum{Evidence{self: e.self, voters: voters, lastBehind: e.lastBehind, reports: e.reports, conditions: e.conditions}}
}

// Among reports whether the voters in alive include a healthy and connected quorum.
func (q *Quorum) Among(alive []string) bool {
	working := slices.DeleteFunc(slices.Clone(alive), func(id string) bool { return q.e.reports[id].Full || q.e.Behind(id) })
	return q.e.hasQuorum(working)
}

// Survives returns how many of the voters in alive can fail, in the worst case, while a healthy and connected quorum remains.
func (q *Quorum) Survives(alive []string) int { return max(0, q.failuresToStop(alive, 0)-1) }

// failuresToStop returns the least number of failures among alive[from:] that leaves no quorum, or the number of voters
// if no such failures exist.
func (q *Quorum) failuresToStop(alive []string, from int) int {
	if !q.Among(alive) {
		return 0
	}
	least := len(q.e.voters)
	for i := from; i < len(alive); i++ {
		least = min(least, 1+q.failuresToStop(without(alive, alive[i]), i))
	}
	return least
}
