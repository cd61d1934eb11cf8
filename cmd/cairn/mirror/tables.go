package mirror

import (
	"context"
	"database/sql"
	"errors"
)

// Tables maps each mirrored table's name to its projection.
func (d *Database) Tables(ctx context.Context) (projections map[string]string, err error) {
	projections = make(map[string]string)
	known, err := d.dialect.columns(ctx, d, columnsTable)
	if err != nil || known == nil {
		return projections, err
	}
	var table, projection string
	rows, err := d.QueryContext(ctx, "SELECT DISTINCT of_table, projection FROM "+columnsTable)
	err = eachRow(rows, err, func() { projections[table] = projection }, &table, &projection)
	return projections, err
}

// Drop deletes a mirrored table with its status, column registry entries and checkpoints.
func (d *Database) Drop(ctx context.Context, table string) error {
	forget := ""
	known, err := d.dialect.columns(ctx, d, statusTable)
	if err != nil {
		return err
	}
	if known != nil {
		forget = "DELETE FROM " + statusTable + " WHERE name = " + literal(table) // the stored reason may contain row keys
	}
	tx, err := d.BeginTx(ctx, &sql.TxOptions{})
	if err != nil {
		return err
	}
	err = execute(ctx, tx, forget, "DROP TABLE IF EXISTS "+quote(table), "DELETE FROM "+columnsTable+" WHERE of_table = "+literal(table),
		"DELETE FROM cairn_checkpoints WHERE name IN ("+literal("mirror "+table)+", "+literal("mirror "+table+" before")+")")
	if err == nil {
		return tx.Commit()
	}
	return errors.Join(err, tx.Rollback())
}
