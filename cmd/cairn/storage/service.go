package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/internal/abspath"
)

// asService reports whether dir is the systemd service's data directory. If so, it copies the service's settings, such
// as CAIRN_ARCHIVE and object store credentials, into any unset environment variables, because an operator's shell does
// not have them.
func asService(a *cli.App, dir string) (bool, error) {
	file := cmp.Or(a.SettingsFile, cli.ServiceSettings)
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	settings := cli.ReadSettings(b)
	at, aerr := abspath.Of(dir)
	if aerr != nil || at != filepath.Clean(cmp.Or(settings["CAIRN_DATA"], cli.ServiceData)) {
		return false, aerr
	}
	if err != nil {
		return false, fmt.Errorf("read the settings of the service: %w; use sudo", err)
	}
	home := filepath.Join(at, ".aws") // the service's home is its data directory
	for name, file := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": "credentials", "AWS_CONFIG_FILE": "config"} {
		if _, err := os.Stat(filepath.Join(home, file)); err == nil && settings[name] == "" {
			settings[name] = filepath.Join(home, file)
		}
	}
	return true, setMissing(settings)
}

// setMissing sets each environment variable in settings that is not already set.
func setMissing(settings map[string]string) error {
	for name, value := range settings {
		if _, set := os.LookupEnv(name); !set {
			if err := os.Setenv(name, value); err != nil {
				return fmt.Errorf("set %s: %w", name, err)
			}
		}
	}
	return nil
}

// inMaintenance reports whether this command shares its container with a node that runs with -maintenance.
func inMaintenance() bool { return os.Getenv("CAIRN_MAINTENANCE") == "true" }

// endMaintenance completes the advice "start it" for such a node.
const endMaintenance = "by removing CAIRN_MAINTENANCE"

// sudo returns "sudo " if this command runs under sudo, because suggested follow-up commands then need it too.
func sudo() string {
	if os.Getenv("SUDO_USER") == "" {
		return ""
	}
	return "sudo "
}

// dataFlag registers the flag for the data directory of an offline command.
func dataFlag(a *cli.App, cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "data", "", "the node's data directory (env CAIRN_DATA; default ./data or,\nif that is missing, the directory of a configured service)")
	cli.RequireValues(cmd.Flags(), "data")
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		if *dir == "" {
			*dir, err = a.LocalData()
		}
		return err
	}
}
