package groups_test

import (
	"net/http"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// A follower may still know a group that the leader has deleted.
func TestControl_GroupDeletedMeanwhile(t *testing.T) {
	for _, call := range []string{"POST /v1/groups/mailer/pause", "POST /v1/groups/mailer/resume", "DELETE /v1/groups/mailer"} {
		w := apitest.ServeWork(t, `{}`)
		deletion := apitest.Command(t, event.StreamGroups, event.TypeGroupDeleted, event.GroupDeleted{Name: "mailer"})
		w.Store.Set(func() {
			w.Store.Defining = func() {
				if _, err := w.Store.Apply(w.Now.Load(), deletion); err != nil {
					t.Error(err)
				}
			}
		})
		method, path, _ := strings.Cut(call, " ")
		w.Do(method, path, "", apitest.IsJSON).CheckProblem(t, http.StatusNotFound, api.CodeNotFound)
	}
}
