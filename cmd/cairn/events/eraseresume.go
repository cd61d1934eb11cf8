package events

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"cairn/client"
	"cairn/cmd/cairn/textfile"
	"cairn/fsm/projection/expr"
)

// An erased row no longer leads to its events. Nodes must not store its key, not even as a hash, because anyone could
// test guesses against it. The command therefore keeps the row's positions in a private local file until it succeeds.

// planErasure plans the erasure, including the positions that an unfinished run of the same command has saved.
func (f *eraseFlags) planErasure(ctx context.Context, c *client.Client) (client.ErasurePlan, error) {
	p, err := c.PlanErasure(ctx, f.ErasureRequest)
	dir, noDir := os.UserConfigDir()
	if err != nil || f.Row == "" || noDir != nil {
		return p, err
	}
	f.resumeFile = filepath.Join(dir, "cairn", resumeFileName(p.Log, &f.ErasureRequest))
	saved, unreadable := os.ReadFile(f.resumeFile)
	if unreadable != nil { // if the file cannot be written either, the command prints a warning
		return p, nil
	}
	if err := json.Unmarshal(saved, &f.rowPositions); err != nil {
		return p, fmt.Errorf("resume the erasure from %s: %w; delete that file to start again", f.resumeFile, err)
	}
	f.Positions = append(f.Positions, f.rowPositions...)
	return c.PlanErasure(ctx, f.ErasureRequest)
}

// resumeFileName returns the name of the file for an erasure by row. It is the same in every release.
func resumeFileName(logID string, r *client.ErasureRequest) string {
	digest := sha256.Sum256([]byte(expr.Quote([]string{logID, r.Projection, r.Row, r.Reason})))
	return fmt.Sprintf("erasure-%x.json", digest[:16])
}

// saveRow adds the positions of the planned row to the file that planErasure reads.
func (f *eraseFlags) saveRow(p *client.ErasurePlan) error {
	if len(p.RowPositions) == 0 {
		return nil
	}
	if f.resumeFile == "" {
		return errors.New("the user has no configuration directory")
	}
	b, err := json.Marshal(append(f.rowPositions, p.RowPositions...))
	return errors.Join(err, os.MkdirAll(filepath.Dir(f.resumeFile), 0o700), textfile.ReplacePrivate(f.resumeFile, b))
}
