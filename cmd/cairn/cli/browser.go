package cli

import (
	"cmp"
	"fmt"
	"html"
	"os"
	"os/exec"
	"runtime"
)

// OpenBrowser opens a URL that contains a secret. Because other local users can see command-line arguments, it passes
// the browser a private HTML file that redirects to the URL. remove deletes the file.
func OpenBrowser(address string) (remove func(), err error) {
	file, err := os.CreateTemp("", "cairn-*.html") // CreateTemp uses mode 0600
	if err != nil {
		return func() {}, err
	}
	remove = func() { _ = os.Remove(file.Name()) }
	_, err = fmt.Fprintf(file, `<!doctype html><meta http-equiv="refresh" content="0;url=%s">`, html.EscapeString(address))
	if err = cmp.Or(err, file.Close()); err != nil {
		return remove, err
	}
	opener := "xdg-open"
	switch runtime.GOOS {
	case "darwin":
		opener = "open"
	case "windows":
		opener = "explorer"
	}
	command := exec.Command(opener, file.Name())
	if err := command.Start(); err != nil {
		return remove, err
	}
	go func() { _ = command.Wait() }() // some openers do not exit until the browser does
	return remove, nil
}
