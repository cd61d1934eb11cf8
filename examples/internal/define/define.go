// Package define releases the projections in the examples' definitions folders, so that each example runs with one command.
// An application would run `cairn apply` in its deployment instead.
package define

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/internal/yamljson"
)

// Apply releases the projection in a YAML document under the folders' edition, and waits until it is live: its rows are readable
// and its guards are enforced. It is idempotent.
func Apply(ctx context.Context, c *client.Client, document []byte) error {
	definition, err := JSON(fmt.Appendf(nil, "edition: %d\n%s", event.Edition2027, document))
	if err != nil {
		return err
	}
	var form struct{ Name string }
	if err := json.Unmarshal(definition, &form); err != nil {
		return err
	}
	step := api.ReleaseStep{Kind: "projection", Name: form.Name, Definition: definition}
	for {
		status, err := c.StageRelease(ctx, api.Release{Edition: event.Edition2027, Steps: []api.ReleaseStep{step}})
		if err == nil {
			_, err = c.WaitRelease(ctx, status)
			return err
		}
		problem, ok := errors.AsType[*client.Problem](err)
		mustWait := ok && problem.Code == api.CodeReleasePending // a cluster builds one release at a time
		if !mustWait || sleep.For(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("release projection %q: %w", form.Name, err)
		}
	}
}

// JSON returns the one document of a YAML file as JSON.
func JSON(document []byte) ([]byte, error) {
	all, err := yamljson.Split(document, math.MaxInt)
	if err == nil && len(all) != 1 {
		err = fmt.Errorf("%d documents instead of one", len(all))
	}
	if err != nil {
		return nil, err
	}
	return all[0], nil
}
