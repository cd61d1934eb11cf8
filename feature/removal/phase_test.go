package removal

import (
	"errors"
	"math/rand/v2"
	"testing"
)

// A sweep removes erased payloads from the files of a node, in phases that each clean one kind of file.
// The model records up to which erasure each phase has cleaned the current files. Whatever fails or restarts, an erasure
// counts as locally gone only if all phases have covered it in order, and a sweep without failures completes.
func TestSweep_AgainstModel(t *testing.T) {
	for seed := range uint64(200) {
		rng, goal := rand.New(rand.NewPCG(seed, 0)), sweepTarget{permittedPosition: 1, fileSet: fileSetID{imageName: "gen-1"}}
		var s sweep
		var covered [phaseComplete]uint64
		for step := range 200 {
			choice := rng.IntN(25)
			if step >= 180 {
				choice = -1
			}
			switch choice {
			case 0:
				goal.permittedPosition++
			case 1:
				goal.fileSet.replacementCount++
				clear(covered[:])
			case 2, 3, 4, 5:
				s = s.retarget(goal).afterAttempt(errors.New("failed"), choice > 2)
			default:
				switch s = s.retarget(goal); s.phase {
				case phaseSavepoint:
					covered[s.phase] = s.permittedPosition
				case phaseRepair:
					covered[phaseSegments] = covered[phaseSavepoint]
				default:
					covered[s.phase] = covered[s.phase-1]
				}
				s = s.afterAttempt(nil, false)
			}
			for position := uint64(1); position <= goal.permittedPosition; position++ {
				got := s.phaseOf(erasureFacts{erasurePosition: position, isHidden: true, isPermitted: true, fileSet: goal.fileSet})
				if got == phaseNotStarted || got >= phaseArchive && covered[phaseOldFiles] < position || step == 199 && got != phaseArchive {
					t.Fatalf("seed %d, step %d: erasure %d is in phase %s, and the phases cover %v", seed, step, position, got, covered)
				}
			}
		}
	}
}
