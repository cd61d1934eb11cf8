// Package define applies the YAML files of the examples' projections, as `cairn projection apply`
// does.
package define

import (
	"context"
	"encoding/json"
	"fmt"
	"math"

	"cairn/client"
	"cairn/internal/yamljson"
)

// Apply defines the projection in a YAML document and waits until it is live: its rows are readable and its guards are
// enforced. It is idempotent.
func Apply(ctx context.Context, c *client.Client, document []byte) error {
	definition, err := JSON(document)
	if err != nil {
		return err
	}
	var form struct{ Name string }
	if err := json.Unmarshal(definition, &form); err != nil {
		return err
	}
	defined, err := c.DefineProjection(ctx, form.Name, definition)
	if err != nil {
		return fmt.Errorf("define projection %q: %w", form.Name, err)
	}
	return c.WaitLive(ctx, form.Name, defined.Generation, nil)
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
