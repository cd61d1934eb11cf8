package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// A pooler such as PgBouncer may use a different Postgres session for each transaction, so this package relies on no session
// state: settings, prepared statements or temporary tables. The exception is a search_path in the URL, which checkSearchPath
// verifies.

func openPostgres(ctx context.Context, target string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(target)
	if err != nil {
		return nil, err
	}
	if config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement { // the default: it prepares statements
		config.DefaultQueryExecMode = pgx.QueryExecModeExec
	}
	db := stdlib.OpenDB(*config)
	if err := checkSearchPath(ctx, db, config.RuntimeParams["search_path"]); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// checkSearchPath returns an error if a session doesn't have the search_path that the URL names. The tables would
// be made in another schema.
func checkSearchPath(ctx context.Context, db *sql.DB, want string) error {
	if want == "" {
		return nil
	}
	help := fmt.Sprintf(`a pooler, such as PgBouncer, does not pass search_path on: leave it out of the URL, and set it for the user instead: ALTER ROLE … SET search_path = %s`, want)
	var got string
	err := db.QueryRowContext(ctx, "SELECT current_setting('search_path')").Scan(&got)
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "08P01" { // "unsupported startup parameter"
		return fmt.Errorf("%w; %s", err, help)
	}
	plain := strings.NewReplacer(" ", "", `"`, "")
	if err == nil && plain.Replace(got) != plain.Replace(want) {
		return fmt.Errorf("the session has the search_path %s, not %s: %s", got, want, help)
	}
	return err
}
