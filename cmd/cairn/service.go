package main

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// These paths are used by the packaged systemd unit (deploy/packaging/systemd).
const (
	serviceSettings = "/etc/cairn/node.env"
	serviceData     = "/var/lib/cairn"
)

// asService reports whether dir is the systemd service's data directory. If so, it copies the service's settings, such
// as CAIRN_ARCHIVE and object store credentials, into any unset environment variables, because an operator's shell does
// not have them.
func (a *app) asService(dir string) (bool, error) {
	file := cmp.Or(a.settings, serviceSettings)
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	settings := readSettings(b)
	at, aerr := filepath.Abs(dir)
	if aerr != nil || at != filepath.Clean(cmp.Or(settings["CAIRN_DATA"], serviceData)) {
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

// readSettings parses a systemd environment file. It does not support multi-line values.
func readSettings(b []byte) map[string]string {
	settings := map[string]string{}
	for lines := bufio.NewScanner(bytes.NewReader(b)); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		name, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		value = strings.TrimSpace(value)
		if n := len(value); n > 1 && value[0] == value[n-1] && strings.ContainsRune(`"'`, rune(value[0])) {
			value = value[1 : n-1]
		}
		settings[strings.TrimSpace(name)] = value
	}
	return settings
}

// startCommand returns the shell command that starts a node on a data directory.
func startCommand(service bool, dir string) string {
	if service {
		return "sudo systemctl start cairn-node"
	}
	return "cairn-node -data " + printable(dir)
}

// sudo returns "sudo " if this command runs under sudo, because suggested follow-up commands then need it too.
func sudo() string {
	if os.Getenv("SUDO_USER") == "" {
		return ""
	}
	return "sudo "
}
