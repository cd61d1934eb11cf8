package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/internal/abspath"
)

// serviceSettings returns the settings of the systemd service and its data directory, which is "" if there is no service. If
// the settings cannot be read, it returns the default directory with the error.
func serviceSettings(a *cli.App) (settings map[string]string, data string, err error) {
	b, err := os.ReadFile(cmp.Or(a.SettingsFile, cli.ServiceSettings))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	settings = cli.ReadSettings(b)
	data = filepath.Clean(cmp.Or(settings["CAIRN_DATA"], cli.ServiceData))
	if err != nil {
		return nil, data, fmt.Errorf("read the settings of the service: %w; use sudo", err)
	}
	home := filepath.Join(data, ".aws") // the service's home is its data directory
	for name, file := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": "credentials", "AWS_CONFIG_FILE": "config"} {
		if _, err := os.Stat(filepath.Join(home, file)); err == nil && settings[name] == "" {
			settings[name] = filepath.Join(home, file)
		}
	}
	return settings, data, nil
}

// asService reports whether dir is the systemd service's data directory. If so, it copies the service's settings, such
// as CAIRN_ARCHIVE and object store credentials, into any unset environment variables, because an operator's shell does
// not have them.
func asService(a *cli.App, dir string) (bool, error) {
	settings, data, err := serviceSettings(a)
	if data == "" {
		return false, nil
	}
	if at, absErr := abspath.Of(dir); absErr != nil || at != data {
		return false, absErr
	}
	if err != nil {
		return false, err
	}
	return true, importSettings(settings, data)
}

// useServiceStore is like asService for a place in the bucket and prefix to which the service archives. It copies only the
// settings that the service needs to reach its store, and none that describe the node. It copies nothing if the user has
// selected an endpoint or an identity, because a mixture could send one party's credentials to the other's store.
func useServiceStore(a *cli.App, place string) error {
	if !archive.IsBucket(place) || archive.IsConfigured() {
		return nil
	}
	settings, data, err := serviceSettings(a)
	if err != nil { // the place may be unrelated to the service
		fmt.Fprintf(a.Stderr, "cairn: warning: %v, if %s is its archive\n", err, words.Printable(place))
		return nil
	}
	own := settings["CAIRN_ARCHIVE"]
	if !archive.IsBucket(own) || !strings.HasPrefix(place+"/", strings.TrimRight(own, "/")+"/") {
		return nil
	}
	maps.DeleteFunc(settings, func(name, _ string) bool { return strings.HasPrefix(name, "CAIRN_") })
	return importSettings(settings, data)
}

// importSettings is like setMissing for the settings of the service. The service may be able to write its AWS
// files, so root acts on those as the owner of the data directory.
func importSettings(settings map[string]string, data string) error {
	isImported := func(name string) bool { return settings[name] != "" && os.Getenv(name) == "" }
	uid, gid, isOther := cli.OtherOwner(data)
	if isOther && (isImported("AWS_CONFIG_FILE") || isImported("AWS_SHARED_CREDENTIALS_FILE")) {
		service := &archive.Account{UID: uid, GID: gid, Env: []string{"HOME=" + data, "PATH=" + os.Getenv("PATH")}}
		for name, value := range settings {
			service.Env = append(service.Env, name+"="+value)
		}
		archive.UseAccount(service)
	}
	return setMissing(settings)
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
