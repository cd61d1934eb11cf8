package projections

import (
	"context"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
)

// A node's dry run tests only a sample, whereas the leader compares all rows of a projection that was released under an edition. The
// commands that predict a rejection therefore ask for the same comparison.

// definitionRefusal returns why the leader would abandon a definition that is submitted without force, or "". It replays the log only
// if the dry run has done so within its time limit.
func definitionRefusal(ctx context.Context, a *cli.App, c *client.Client, d *definitions.Document, coversLog bool) string {
	live, err := c.Projection(ctx, d.Name)
	switch {
	case client.IsNotFound(err) || cli.IsForbidden(err): // a token that cannot read the rows cannot compare them
		return ""
	case err != nil:
		warnUncompared(a, d.Name, err)
		return ""
	case !live.UnderEdition:
		return ""
	case !coversLog:
		a.PrintWarnings(d.Name, []string{"it was released under an edition, so a change of its rows may need consent: see --compare"})
		return ""
	}
	return missingConsent(ctx, a, c, api.ReleaseStep{Kind: "projection", Name: d.Name, Definition: d.JSON}, "--force")
}

// schemaRefusal is like definitionRefusal for a schema that is submitted without stop_rows.
func schemaRefusal(ctx context.Context, a *cli.App, c *client.Client, typ string, number uint32, body []byte) string {
	all, err := c.Projections(ctx)
	if err != nil {
		warnUncompared(a, typ, err)
		return ""
	}
	if !slices.ContainsFunc(all, func(p client.Projection) bool { return p.UnderEdition }) {
		return ""
	}
	return missingConsent(ctx, a, c, api.ReleaseStep{Kind: "schema", Name: typ, Number: number, Definition: body}, "--stop-rows")
}

// missingConsent describes the first effect of a step that needs the given flag, or returns "".
func missingConsent(ctx context.Context, a *cli.App, c *client.Client, step api.ReleaseStep, flag string) string {
	var result api.ReleaseComparison
	err := whileComparing(a, func() (err error) {
		result, err = c.CompareRelease(ctx, api.Release{Steps: []api.ReleaseStep{step}})
		return err
	})
	if err != nil {
		warnUncompared(a, step.Name, err)
		return ""
	}
	for _, rows := range result.Projections {
		if !rows.UnderEdition || !rows.NeedsConsent() {
			continue
		}
		effect := "changes values that guards or waiting workflows read"
		if rows.Stopped > 0 {
			effect = "stops rows"
		}
		return fmt.Sprintf("it %s in projection %s, which was released under an edition; 'cairn apply --dry-run' shows the rows, and %s accepts that",
			effect, rows.Projection, flag)
	}
	return ""
}

func warnUncompared(a *cli.App, name string, err error) {
	a.PrintWarnings(name, []string{"cannot check whether the change needs consent: " + cli.Explain(err)})
}
