package tokens_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
)

func TestErase_KeepsBan(t *testing.T) {
	c := newCompany(t)
	eraseLastUser := func() (position uint64) {
		for _, e := range c.Store.All() {
			if e.Type == event.TypeUserAdded {
				position = e.Position
			}
		}
		c.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"requested"}`, position), c.Operator()).Check(t, 202)
		return position
	}
	for name, lift := range map[string]func(user uint64){
		"ann": func(user uint64) {
			c.Post(fmt.Sprintf("/v1/tokens/%%23%d/admit", user), "", c.Operator()).Check(t, 204)
		},
		"bob": func(uint64) { eraseLastUser() },
	} {
		c.whoAmI(c.as(name, "staff")).Check(t, 200)
		c.Do("DELETE", "/v1/tokens/co:"+name, "", c.Operator()).Check(t, 204)
		user := eraseLastUser()
		c.whoAmI(c.as(name, "staff")).Check(t, 401, "was revoked", fmt.Sprint("#", user))
		if a := c.Get("/v1/streams/$access/events", c.Operator()); a.Status != 200 || strings.Contains(a.Body, "co:"+name) {
			t.Errorf("the name remains: %d %s", a.Status, a.Body)
		}
		lift(user)
		c.whoAmI(c.as(name, "staff")).Check(t, 200)
	}
}
