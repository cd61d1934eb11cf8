package node

import (
	"slices"
	"testing"
)

func TestPlan(t *testing.T) {
	all := remedies[damagedSegment]
	asked, rebuilt := []action{actAsk}, []action{actRebuild}
	for _, tt := range []struct {
		situation
		want action
	}{
		{situation{}, actOpen},
		{situation{kind: damagedSegment, opened: true}, actRestart},
		{situation{kind: damagedSegment}, actCorrect},
		{situation{kind: damagedSegment, tried: all[:1]}, actFetch},
		{situation{kind: damagedSegment, tried: all[:2]}, actMerge},
		{situation{kind: damagedSegment, tried: all}, actWait},
		{situation{kind: damagedSegment, tried: all, alone: true}, actOpen},
		{situation{kind: damagedSegment, tried: all, timedOut: true}, actOpen},
		{situation{kind: damagedSegment, tried: all, timedOut: true, needed: true}, actAsk},
		{situation{kind: damagedSegment, tried: all, opened: true}, actAsk},
		{situation{kind: damagedErased}, actCorrect},
		{situation{kind: damagedState}, actRebuild},
		{situation{kind: damagedState, tried: rebuilt}, actOpen},
		{situation{kind: damagedState, tried: rebuilt, needed: true, quorum: true}, actRejoin},
		{situation{kind: damagedState, tried: rebuilt, opened: true, diskFull: true}, actStop},
		{situation{kind: damagedMetadata}, actOpen},
		{situation{kind: damagedMetadata, opened: true}, actAsk},
		{situation{kind: damagedMetadata, opened: true, tried: asked}, actWait},
		{situation{kind: damagedMetadata, opened: true, tried: asked, timedOut: true}, actRestart},
		{situation{kind: damagedMetadata, opened: true, tried: asked, alone: true}, actStop},
		{situation{kind: damagedMetadata, opened: true, tried: asked, quorum: true}, actRejoin},
	} {
		if got := plan(tt.situation); got != tt.want {
			t.Errorf("plan(%+v) = %s, want %s", tt.situation, got, tt.want)
		}
	}
}

func TestPlan_EverySituation(t *testing.T) {
	attempts := []action{actCorrect, actFetch, actMerge, actRebuild, actAsk}
	for _, kind := range []damageKind{damagedSegment, damagedErased, damagedState, damagedMetadata} {
		for bits := range 1 << (6 + len(attempts)) {
			has := func(bit int) bool { return bits>>bit&1 == 1 }
			s := situation{kind: kind, opened: has(0), needed: has(1), diskFull: has(2), alone: has(3), quorum: has(4), timedOut: has(5)}
			for i, a := range attempts {
				if has(6 + i) {
					s.tried = append(s.tried, a)
				}
			}
			got := plan(s)
			for rule, broken := range map[string]bool{
				"no failed action is repeated":           slices.Contains(s.tried, got),
				"open files are not repaired":            s.opened && slices.Contains(remedies[kind], got),
				"a process opens its data once":          s.opened && got == actOpen,
				"a rejoin needs a quorum":                got == actRejoin && !s.quorum,
				"a rejoin is the last resort":            got == actRejoin && (s.remedy() != "" || s.diskFull),
				"a rejoin needs confirmed damage":        got == actRejoin && !s.opened && !s.needed,
				"a wait needs peers, and it has a limit": got == actWait && (s.alone || s.timedOut),
			} {
				if broken {
					t.Fatalf("plan(%+v) = %s, but %s", s, got, rule)
				}
			}
		}
	}
}
