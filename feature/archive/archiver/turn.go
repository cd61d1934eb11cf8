package archiver

import (
	"cmp"
	"slices"

	"cairn/cluster/membership"
)

// archivist returns the ID of the server that should be the active uploader, or "" if there is none. In order of
// priority, it prefers a server that can reach the archive, is not a standby, is not the leader, and is already active.
func archivist(members []membership.Member) string {
	members = slices.DeleteFunc(slices.Clone(members), func(m membership.Member) bool { return m.Archive == nil || !m.Alive })
	if len(members) == 0 {
		return ""
	}
	rank := func(m *membership.Member) (rank int) {
		if m.Archive.Failure != "" {
			rank += 8
		}
		if m.Standby { // a standby receives events later than the other nodes
			rank += 4
		}
		if m.Role == membership.RoleLeader {
			rank += 2
		}
		if !m.Archive.Active {
			rank++
		}
		return rank
	}
	return slices.MinFunc(members, func(a, b membership.Member) int {
		return cmp.Or(rank(&a)-rank(&b), cmp.Compare(a.ID, b.ID))
	}).ID
}
