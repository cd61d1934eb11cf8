package projections

import (
	"testing"
	"time"
)

func TestImpliedConsent_Expires(t *testing.T) {
	reported := reportedDrop{at: time.Now()}
	for age, want := range map[time.Duration]bool{time.Hour: true, consentLifetime: false} {
		if got := reported.covers(reportedDrop{at: reported.at.Add(age)}); got != want {
			t.Errorf("consent after %v = %t, want %t", age, got, want)
		}
	}
}
