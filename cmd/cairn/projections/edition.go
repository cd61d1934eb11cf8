package projections

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// newApplyEdition returns the command `cairn apply edition`.
func newApplyEdition(a *cli.App) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "edition -f DIR",
		Short: "Move a definitions folder to the latest edition",
		Long: `Add cairn.yaml to a folder that is applied to the cluster, and write into its files what the
cluster has recorded for their omissions: schema versions and group settings. The folder then
means the same on every cluster. Comments and formatting are kept.

The command first verifies over the whole log that no row would change. It edits only the
folder, so run 'cairn apply' afterwards. See docs/releases.md.`,
		Example: `  cairn apply edition -f definitions --context prod`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if info, err := os.Stat(dir); dir == "" || err == nil && !info.IsDir() {
				return cli.Usagef(cmd, "name a folder with --file")
			}
			return moveToEdition(cmd.Context(), a, dir)
		},
	}
	cmd.Flags().StringVarP(&dir, "file", "f", "", "folder with the definitions")
	return cmd
}

// editionForm is the JSON output of `cairn apply edition`.
type editionForm struct {
	Edition int                 `json:"edition"`
	Added   []release.Statement `json:"added"`
}

func moveToEdition(ctx context.Context, a *cli.App, dir string) error {
	set, err := definitions.Load(a.ReadDocuments, dir)
	if err != nil {
		return err
	}
	if set.Edition > 0 {
		return a.PrintDone(editionForm{Edition: set.Edition}, "%s already has edition %d\n", words.Printable(dir), set.Edition)
	}
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	plan, err := release.NewPlan(ctx, c, cluster.ClusterVersion, set, release.Consent{})
	if err != nil {
		return err
	}
	if plan.Err() != nil || plan.Pending() > 0 {
		return fmt.Errorf("%s differs from the cluster, so the cluster's records may not fit it: run 'cairn apply' first", dir)
	}

	statements, err := release.Statements(ctx, c, set)
	if err != nil {
		return err
	}
	files, err := withStatements(statements)
	if err != nil {
		return err
	}
	if err := checkMoved(ctx, a, c, cluster.ClusterVersion, dir, files); err != nil {
		return err
	}

	// The edition comes last, so that an interrupted command leaves a valid folder, and can be repeated.
	for file, text := range files {
		if err := replaceFile(file, text); err != nil {
			return err
		}
	}
	if err := writeEdition(dir); err != nil {
		return err
	}
	moved, err := definitions.Load(a.ReadDocuments, dir)
	if err != nil {
		return err
	}
	namesErr := moved.CheckNames(a.Stderr, a.PrintWarnings)
	var added strings.Builder
	for _, s := range statements {
		fmt.Fprintln(&added, words.Printable(fmt.Sprintf("%s, %s: added %s: %s", s.File, s.Name, strings.Join(s.Path, "."), s.Value)))
	}
	if namesErr != nil {
		fmt.Fprint(a.Stderr, &added)
		return fmt.Errorf("%s now has edition %d, but can't be applied yet: %w", dir, event.Edition2027, namesErr)
	}
	return a.PrintDone(editionForm{event.Edition2027, statements}, "%s%s has edition %d, which changes no row; release it with 'cairn apply'\n",
		&added, words.Printable(dir), event.Edition2027)
}

// withStatements returns the new text of each file that changes.
func withStatements(statements []release.Statement) (files map[string][]byte, err error) {
	files = map[string][]byte{}
	for _, s := range slices.Backward(statements) { // each is inserted before the existing members
		if files[s.File] == nil {
			if files[s.File], err = os.ReadFile(s.File); err != nil {
				return nil, err
			}
		}
		if files[s.File], err = definitions.AddMember(files[s.File], s.Name, s.Path, s.Value); err != nil {
			return nil, fmt.Errorf("%s can't be edited (%w): set %s to %s in %s yourself, and run the command again",
				s.File, err, strings.Join(s.Path, "."), s.Value, s.Name)
		}
	}
	return files, nil
}

// checkMoved returns an error unless the folder with the edited files keeps all rows and settings under the edition.
func checkMoved(ctx context.Context, a *cli.App, c *client.Client, version uint32, dir string, files map[string][]byte) error {
	set, err := definitions.Load(func(file string) ([][]byte, error) {
		text, isEdited := files[file]
		if !isEdited {
			return a.ReadDocuments(file)
		}
		documents, err := cli.SplitDocuments(bytes.TrimPrefix(text, []byte("\ufeff")))
		if err != nil {
			return nil, fmt.Errorf("no file was changed, because %s would be invalid after the edit: %w", file, err)
		}
		return documents, nil
	}, dir)
	if err != nil {
		return err
	}
	if err := set.Adopt(event.Edition2027); err != nil {
		return err
	}
	plan, err := release.NewPlan(ctx, c, version, set, release.Consent{})
	if err != nil {
		return err
	}
	if err := whileComparing(a, func() error { return plan.Compare(ctx) }); err != nil {
		return err
	}
	for _, s := range plan.Steps {
		changesRows := s.Rows != nil && s.Rows.Differences() > 0
		changesSettings := s.Pending() && s.Kind != "projection"
		if changesRows || changesSettings || s.Action == release.Refused {
			fmt.Fprint(a.Stderr, releaseText(a.Resolved.Label(), plan, typesOf(ctx, c)))
			return fmt.Errorf("no file was changed, because %s would not stay as it is: add %s and \"schemas\" yourself, and review the plan of 'cairn apply'",
				s, definitions.EditionFile)
		}
	}
	return nil
}

// replaceFile replaces the contents of a file atomically. It keeps symbolic links and permissions.
func replaceFile(file string, text []byte) error {
	target, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	info, err := os.Stat(target)
	if err != nil {
		return err
	}
	return writeFile(target, text, info.Mode().Perm())
}

// writeEdition adds the edition to a folder. Every user who can read the folder can read the new file.
func writeEdition(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	text := fmt.Appendf(nil, "edition: %d\n", event.Edition2027)
	return writeFile(filepath.Join(dir, definitions.EditionFile), text, info.Mode().Perm()&0o664)
}

// writeFile writes a file atomically, with exactly the given permissions.
func writeFile(file string, text []byte, perm os.FileMode) error {
	temporary := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".new") // a folder's hidden files are ignored
	if err := os.WriteFile(temporary, text, perm); err != nil {
		return err
	}
	// The program's umask makes new files private, which would hide the definitions from other users, such as a container's.
	if err := os.Chmod(temporary, perm); err != nil {
		return err
	}
	return os.Rename(temporary, file)
}
