package client

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"cairn/event"
)

// SQLCheckpoint stores a checkpoint in the table cairn_checkpoints of an SQL database, creating the table if necessary.
// The application advances the checkpoint in the same transaction that updates its read model, so neither a crash nor a
// second instance of the application can apply an event twice.
type SQLCheckpoint struct {
	DB   *sql.DB
	Name string // identifies the subscriber; each name has its own checkpoint
}

// ErrOvertaken reports that another instance of the application has moved the checkpoint. Roll back the transaction;
// you can then reload the checkpoint and continue from there.
var ErrOvertaken = errors.New("another copy of this program has moved the checkpoint")

// Load returns the checkpoint. It is the zero Checkpoint if there is none yet.
func (s SQLCheckpoint) Load(ctx context.Context) (Checkpoint, error) {
	query := "SELECT checkpoint FROM cairn_checkpoints WHERE name = " + quoteSQL(s.Name)
	var text string
	err := s.DB.QueryRowContext(ctx, query).Scan(&text)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		// The table is probably missing. If another instance creates it concurrently, this statement fails but the next
		// query succeeds.
		_, createErr := s.DB.ExecContext(ctx, "CREATE TABLE cairn_checkpoints (name VARCHAR(200) NOT NULL PRIMARY KEY, checkpoint VARCHAR(200) NOT NULL)")
		retryErr := s.DB.QueryRowContext(ctx, query).Scan(&text)
		if retryErr == nil || errors.Is(retryErr, sql.ErrNoRows) {
			err = retryErr
		} else {
			err = errors.Join(err, createErr)
		}
	}
	if errors.Is(err, sql.ErrNoRows) {
		_, insertErr := s.DB.ExecContext(ctx, "INSERT INTO cairn_checkpoints (name, checkpoint) VALUES ("+quoteSQL(s.Name)+", '')")
		if err = s.DB.QueryRowContext(ctx, query).Scan(&text); err != nil {
			err = errors.Join(insertErr, err)
		}
	}
	if err != nil {
		return Checkpoint{}, fmt.Errorf("checkpoint %s: %w", s.Name, err)
	}
	if text == "" {
		return Checkpoint{}, nil
	}
	return ParseCheckpoint(text)
}

// Move is a compare-and-swap on the checkpoint within tx. from must be the value from Load or from the previous Move;
// if the stored value differs, Move returns [ErrOvertaken]. Move locks the checkpoint until the transaction ends, so
// call it before writing any results.
func (s SQLCheckpoint) Move(ctx context.Context, tx *sql.Tx, from, to Checkpoint) error {
	moved, err := s.replace(ctx, tx, from, to)
	if err == nil && !moved && from == to {
		// MySQL counts only the rows that an UPDATE actually changes, so move the checkpoint away and back.
		away := Checkpoint{Log: from.Log, Position: from.Position + 1}
		moved, err = s.replace(ctx, tx, from, away)
		if err == nil && moved {
			moved, err = s.replace(ctx, tx, away, to)
		}
	}
	if err != nil {
		return fmt.Errorf("move checkpoint %s: %w", s.Name, err)
	}
	if !moved {
		return ErrOvertaken
	}
	return nil
}

// replace updates the checkpoint if it equals from, and reports whether a row was changed.
func (s SQLCheckpoint) replace(ctx context.Context, tx *sql.Tx, from, to Checkpoint) (bool, error) {
	done, err := tx.ExecContext(ctx, "UPDATE cairn_checkpoints SET checkpoint = "+storedForm(to)+
		" WHERE name = "+quoteSQL(s.Name)+" AND checkpoint = "+storedForm(from))
	if err != nil {
		return false, err
	}
	n, err := done.RowsAffected()
	return n == 1, err
}

func storedForm(p Checkpoint) string {
	if p == (Checkpoint{}) {
		return "''"
	}
	return quoteSQL(p.String())
}

// quoteSQL returns s as an SQL string literal. Placeholders are avoided because their syntax differs between databases.
func quoteSQL(s string) string {
	return "'" + strings.NewReplacer("'", "''", `\`, "/", "\x00", "").Replace(s) + "'"
}

// ExactlyOnce returns a [Subscriber] that calls handle and advances the checkpoint in one SQL transaction. Writes that
// handle makes through tx therefore take effect exactly once per event, even across crashes. If another instance moves
// the checkpoint, [Client.Subscribe] returns [ErrOvertaken].
func ExactlyOnce(at SQLCheckpoint, handle func(ctx context.Context, tx *sql.Tx, events []event.Event) error) Subscriber {
	return &exactlyOnce{SQLCheckpoint: at, handle: handle}
}

type exactlyOnce struct {
	SQLCheckpoint
	at     Checkpoint
	handle func(context.Context, *sql.Tx, []event.Event) error
}

func (s *exactlyOnce) Load(ctx context.Context) (at Checkpoint, err error) {
	s.at, err = s.SQLCheckpoint.Load(ctx)
	return s.at, err
}

func (s *exactlyOnce) Take(ctx context.Context, b Batch) error {
	tx, err := s.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	if err := s.Move(ctx, tx, s.at, b.Checkpoint); err != nil {
		return err
	}
	if len(b.Events) > 0 {
		if err := s.handle(ctx, tx, b.Events); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	s.at = b.Checkpoint
	return nil
}
