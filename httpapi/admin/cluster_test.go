package admin

import (
	"testing"
	"time"

	"cairn/cluster"
	"cairn/cluster/membership"
)

// The node that previously uploaded the archive had a clock an hour ahead. The archive's status comes from the node with the
// highest position, regardless of timestamps.
func TestArchiveOf_HighestPosition(t *testing.T) {
	now := time.Now()
	former := membership.Member{ID: "n1", Alive: true, Archive: &membership.Archive{Active: true, Position: 7, Moment: now.Add(time.Hour).UnixNano()}}
	keeper := membership.Member{ID: "n2", Alive: true, Archive: &membership.Archive{Active: true, Position: 9, Moment: now.UnixNano()}}
	for _, members := range [][]membership.Member{{former, keeper}, {keeper, former}} {
		if a := archiveOf(&cluster.Status{Members: members}); a == nil || a.Position != 9 || a.Node != "n2" || !a.Restorable.Equal(now) {
			t.Errorf("the archive is %+v, want position 9 of n2 at %s", a, now)
		}
	}
}

// The archive has lost files, and the current uploader is replacing them. Reports from nodes that uploaded earlier no longer
// prove how far a restore can go.
func TestArchiveOf_IgnoresFormerArchivers(t *testing.T) {
	keeper := &membership.Archive{Active: true}
	s := cluster.Status{Members: []membership.Member{
		{ID: "dead", Archive: &membership.Archive{Active: true, Moment: 9, Position: 90, Notice: "long ago"}},
		{ID: "former", Alive: true, Archive: &membership.Archive{Moment: 8, Position: 80, Notice: "look"}},
		{ID: "keeper", Alive: true, Archive: keeper},
	}}
	if got := archiveOf(&s); !got.Restorable.IsZero() || got.Position != 0 || got.Notice != "look" {
		t.Errorf("while it stores: %+v", got)
	}
	keeper.Moment, keeper.Position = 10, 70
	if got := archiveOf(&s); got.Restorable.UnixNano() != 10 || got.Position != 70 || got.Node != "keeper" {
		t.Errorf("afterwards: %+v", got)
	}
}

func TestArchiveOf_Standby(t *testing.T) {
	voter := membership.Member{ID: "n1", Alive: true, Archive: &membership.Archive{Failure: "denied"}}
	standby := membership.Member{ID: "far", Alive: true, Standby: true, Archive: &membership.Archive{Active: true, Position: 9, Moment: 1}}
	if got := archiveOf(&cluster.Status{Members: []membership.Member{standby, voter}}); !got.Restorable.IsZero() || got.Notice == "" {
		t.Errorf("with a failed voter: got %+v, want a notice and no restore point", got)
	}
	voter.Archive = nil
	if got := archiveOf(&cluster.Status{Members: []membership.Member{standby, voter}}); got.Position != 9 {
		t.Errorf("with only the standby's archive: got %+v, want position 9", got)
	}
}
