package intent

import (
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/internal/testutil/upcasts"
)

func TestEffects_EditLikeLiteral(t *testing.T) {
	type effects struct{ lacks, adds, overrides, moves bool }
	nonEmpty := rapid.Custom(upcasts.Draw).Filter(func(l upcasts.Literal) bool { return len(l) > 0 })
	rapid.Check(t, func(t *rapid.T) {
		literals := rapid.SliceOfN(nonEmpty, 1, 3).Draw(t, "upcasts")
		fields := schema.Fields{Names: rapid.SliceOfNDistinct(rapid.SampledFrom(upcasts.Fields), 1, 3, rapid.ID).Draw(t, "fields")}
		effectsOf := func(members []string) effects {
			g := withVersions(t, event.ClusterVersionUpcastChanges, members)
			up := g.Between(schema.Version{Type: "T", Number: 1}, g.Latest("T"))
			return effects{lacks(up, fields), adds(up, fields), overrides(up, fields.Names[0]), moves(up, fields.Names[0])}
		}
		var edits []string
		for _, l := range literals {
			edits = append(edits, l.AsEdit())
		}
		if got, want := effectsOf(upcastMembers(edits...)), effectsOf(upcastMembers(literals...)); got != want {
			t.Fatalf("effects of %s on %v = %+v, want %+v", edits, fields.Names, got, want)
		}
	})
}
