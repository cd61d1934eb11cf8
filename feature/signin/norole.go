package signin

import (
	"fmt"
	"slices"
	"strings"

	"cairn/fsm/access"
)

// maxShown is the number of values of one claim that a rejection lists.
const maxShown = 20

// explainNoRole formats the JWT's values for the claims that the roles require. It does not reveal the required values,
// but points out a value of the JWT that differs from one only in case.
func (c claims) explainNoRole(roles []*access.Caller) string {
	var parts []string
	add := func(part string) {
		if !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	for _, role := range roles {
		for _, claim := range role.Role.Claims {
			name, required, _ := strings.Cut(claim, "=")
			add(c.describe(name))
			values := c.matchable(name)
			near := slices.IndexFunc(values, func(v string) bool { return strings.EqualFold(v, required) })
			if near >= 0 && !slices.Contains(values, required) {
				add(fmt.Sprintf("%q in %s differs from a role's value only in case, and matching is case-sensitive", values[near], name))
			}
		}
	}
	if len(parts) == 0 {
		return "its provider has none yet"
	}
	return strings.Join(parts, "; ")
}

// describe lists a claim's values, or explains why it has none.
func (c claims) describe(name string) string {
	isDistributed := find(c, "_claim_names."+name) != nil // OpenID Connect Core, section 5.6.2
	switch values := c.values(name); {
	case len(values) > maxShown:
		return fmt.Sprintf("%s is %s and %d more", name, strings.Join(values[:maxShown], ", "), len(values)-maxShown)
	case len(values) > 0:
		return name + " is " + strings.Join(values, ", ")
	case name == "groups" && (isDistributed || slices.Contains(c.values("hasgroups"), "true")):
		return "the provider omitted groups from the JWT, as Entra does for a user with more than 200 (group overage): " +
			"configure it to include only the groups assigned to the application, or use app roles"
	case isDistributed:
		return name + " is a distributed claim, which Cairn does not fetch: configure the provider to include it in the JWT"
	case name == "email":
		return "email is missing or not verified"
	}
	return name + " is missing"
}
