package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/sample"
)

// machines simulates the hosts of docs/deploy.md. Each is a directory with its own /etc and /var, and a loopback address. The
// generated scripts run there, and a stub systemctl starts a real node. scripts/systemd.sh tests the real systemd.
const machines = `
set -euo pipefail
trap 'kill -KILL $(cat machines/*/pid 2>/dev/null) 2>/dev/null || true' EXIT
sudo() { [ "$1" = apt ] || "$@"; }
scp() {
  local root=machines/${!#}
  root=${root%:}
  mkdir -p "$root"/{home,etc/cairn,var/lib}
  cp -r "$2" "$root/home"
}
ssh() (
  root=$PWD/machines/$2
  cd "$root/home"
  id() { echo 0; }
  apt-get() { :; }
  chown() { :; }
  runuser() { [ "${OTHER_USER-} $5" != "yes -r" ] && "${@:4}"; }
  install() { if [ "$3" = -g ]; then command install "$1" "$2" "${@:5}"; else command install "$@"; fi; }
  systemctl() {
    case $1 in
      is-active) [ -e "$root/pid" ] ;;
      enable)
        [ ! -e "$root/pid" ] || return 0
        set -a; . <(sed "s|=/etc/|=$root/etc/|" "$root/etc/cairn/node.env"); set +a
        CAIRN_DATA=$root/var/lib/cairn cairn-node >"$root/log" 2>&1 &
        echo $! >"$root/pid"
        until curl -sk -o /dev/null "https://$CAIRN_HTTP/healthz"; do kill -0 $! || { cat "$root/log"; return 1; }; sleep 0.05; done ;;
    esac
  }
  if [ "$4" = install ]; then
    install "${@:5:$#-5}" "$root${!#}"
    return
  fi
  sed -E "s#([ >])/(etc|var/lib)/#\1$root/\2/#g" "$5" >"$5.here"
  export -f id apt-get chown runuser install systemctl
  root=$root bash "$5.here" "${@:6}"
)
# sees TEXT COMMAND… repeats a command until it prints a text.
sees() {
  until [[ $("${@:2}" 2>&1 | tee seen) == *"$1"* ]]; do
    [ $SECONDS -lt 180 ] || { echo "no '$1' in: $(cat seen)"; return 1; }
    sleep 0.05
  done
}
# secret_state MACHINE prints "settled" if the status of that machine's node mentions no secret.
secret_state() {
  local status
  status=$(cairn cluster status -o text --node "https://$1:7070" --pin --context prod) && [[ $status != *secret* ]] && echo settled
}
set -v
`

// afterPage is a script that runs after the commands of docs/deploy.md. It includes replacing db2's certificate with one that
// expired in 2000.
const afterPage = `
sees '3 of 3 voters alive: the cluster survives 1 failure' cairn cluster status -o text
sees '"by":"admin"' cairn read account-42 --node https://db4:7070 --pin --context prod
sees 'without a token: 401' curl -s -w 'without a token: %{http_code}' --cacert prod/ca.crt https://db1:7070/v1/cluster
cmp prod/db1/node.crt machines/db1/etc/cairn/node.crt
for db in db1 db2 db3; do
  curl -sS -o /dev/null --cacert prod/ca.crt https://$db:7070/healthz
  if curl -s -o /dev/null --cacert old-ca.crt https://$db:7070/healthz; then exit 1; fi
done
if cmp -s first-secret prod/secret; then exit 1; fi
[ "$(stat -c %a machines/db1/etc/cairn/{node.env,secret,node.key} | xargs)" = '600 640 640' ]
sees '"archive":{' cairn cluster status

cairn cluster report --token invalid --secret-file prod/secret --seconds 0 | grep '"missing":\[\]'
cairn token create expiring --read 'a-*' --expires 2d
sees cairn_token_expiry curl -s --cacert prod/ca.crt -H "Authorization: Bearer $(cairn token create prometheus --metrics)" https://db1:7070/metrics

cp old-ca.crt machines/db1/home/db1/ca.crt
if ssh -t db1 sudo sh db1/install.sh 2>refused; then exit 1; fi
grep 'To replace the CA' refused
cp prod/ca.crt machines/db1/home/db1/ca.crt

echo 'another secret, long enough to be valid' >machines/db1/home/db1/secret
if ssh -t db1 sudo sh db1/install.sh 2>refused; then exit 1; fi
grep 'secret differs from' refused
cmp prod/secret machines/db1/etc/cairn/secret

scp -r prod/db2 stranger:
if OTHER_USER=yes ssh -t stranger sudo sh db2/install.sh 2>refused; then exit 1; fi
grep 'cairn-owner belongs to user ID' refused

scp -r prod/db2 db1:
if ssh -t db1 sudo sh db2/install.sh 2>refused; then exit 1; fi
grep 'has the settings of another node' refused
cmp prod/db1/node.key machines/db1/etc/cairn/node.key

[[ $(cairn cluster status -o text) != *certificate* ]]
cp expired.pem machines/db2/etc/cairn/node.crt
cp expired.pem machines/db2/etc/cairn/node.key
sees 'the certificate of db2, or its CA, has expired at 2000-' cairn cluster status -o text --node https://db1:7070 --pin --context prod
`

// All blocks of docs/deploy.md work, from top to bottom, and at most twelve commands lead to the first append.
func TestDeploy(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("SKIPPED: no curl")
	}
	text, err := os.ReadFile("../../docs/deploy.md")
	must(t, err)
	lines := ""
	for _, m := range fence.FindAllStringSubmatch(string(text), -1) {
		if m[2] == "sh" {
			lines += m[3]
		}
	}
	first, _, found := strings.Cut(lines, "cairn append ")
	if n := 1 + strings.Count(first, "\n") + strings.Count(first, "|") + strings.Count(first, "&&"); !found || n > 12 {
		t.Errorf("%d commands lead to the first append", n)
	}

	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "archive"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "expired.pem"), expiredCertificate(t), 0o600))
	places := []string{"/mnt/archive", filepath.Join(dir, "archive")}
	for i := 1; i <= 4; i++ { // the ports are fixed, so each run has its own addresses
		places = append(places, fmt.Sprint("db", i), fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%250, os.Getpid()%256, i))
	}
	// On a slow machine the nodes may need longer to elect a leader than the first command waits.
	lines = strings.Replace(lines, "cairn token create", "cairn --timeout 1m token create", 1)
	// A reader sees that the rotation of the secret has begun, and waits until it is complete.
	const lastSecret = "  ssh -t $db sudo install -m 640 -g cairn $db/secret /etc/cairn\n"
	if !strings.Contains(lines, lastSecret+"done\n") {
		t.Fatal("the page does not rotate the secret")
	}
	lines = strings.Replace(lines, "head -c 32", "cp prod/secret first-secret\nhead -c 32", 1)
	lines = strings.Replace(lines, lastSecret+"done\n", lastSecret+
		"  [ $db != db2 ] || sees 'replaces it when these nodes have it: db3' cairn cluster status -o text --node https://db1:7070 --pin --context prod\ndone\n"+
		"for db in db1 db2 db3; do sees settled secret_state $db; done\n", 1)
	binary, err := commandBinary()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "bash", "-c", machines+strings.NewReplacer(places...).Replace(lines+afterPage))
	cmd.Dir = dir
	cmd.Env = append(plainEnvironment(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "NO_PROXY=*", "no_proxy=*")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets the script stop its nodes
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the last of these lines: %v\n%s", err, out)
	}
}

// expiredCertificate returns a certificate and its key, as PEM.
func expiredCertificate(t *testing.T) []byte {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{NotAfter: time.Date(2000, 6, 1, 0, 0, 0, 0, time.UTC)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
}
