#!/usr/bin/env bash
# Installs the Debian package under a real systemd and does with the service what
# docs/deploy.md says: start, kill, hang, upgrade, a wrong setting, remove. Then it types what that
# page and docs/recovery.md have one paste for three machines, a lost disk, a lost majority and when all are lost.
# Needs a Debian with systemd, and root. Where that can't be had it says "skipped", and why, and that is no failure.
#
# The machine that boots is this one's own files under a layer in memory, with none of its
# services and without a way to any network. It ends with this script, and leaves nothing.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
limit=600 # seconds for all of it
patience=60 # for what must come about

skip() {
  echo "systemd: skipped: $*"
  exit 0
}

say() { printf 'systemd: %s (%d s)\n' "$*" "$SECONDS"; }

# build makes the package, and boots the machine that tries it.
build() {
  [ "$(uname -s)" = Linux ] && [ "$(id -u)" = 0 ] || skip "it needs Linux and root"
  for command in dpkg ip systemctl unshare; do
    command -v "$command" >/dev/null || skip "$command is missing"
  done
  ! dpkg -s cairn >/dev/null 2>&1 || skip "cairn is installed here"
  local groups refused status=0
  groups=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)
  [ -n "$groups" ] || skip "there are no control groups of version 2"
  refused=$(unshare --net --mount --pid --ipc --uts --cgroup --fork true 2>&1) || skip "no namespaces: $refused"

  folder=$(mktemp -d)
  group=$groups/$(basename "$folder")
  trap 'rm -rf "$folder"; find "$group" -depth -type d -exec rmdir {} +' EXIT
  mkdir "$group" "$folder/root"
  (cd "$repo/deploy/packaging" && go run . -out "$folder/dist" -version v0.0.1 -targets "linux/$(go env GOARCH)" >/dev/null)
  cp "${BASH_SOURCE[0]}" "$folder/try"
  say "the package is built"
  (
    echo "$BASHPID" >"$group/cgroup.procs"
    exec timeout "$limit" unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child "$folder/try" boot "$folder"
  ) || status=$?
  cat "$folder/log"
  [ "$status" != 124 ] || echo "systemd: not done within $limit s" >&2
  exit "$status"
}

# boot becomes the systemd of the machine. Its one service is this script, whose exit code is
# the machine's.
boot() {
  local folder=$1 root=$1/root device
  mount -t tmpfs tmpfs "$root"
  mkdir "$root/upper" "$root/work" "$root/all"
  mount -t overlay overlay -o "lowerdir=/,upperdir=$root/upper,workdir=$root/work" "$root/all"
  cd "$root/all"
  mount -t proc proc proc
  mount --bind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys # the kernel's settings are everybody's
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  for place in dev run tmp etc/systemd/system; do mount -t tmpfs -o mode=755 tmpfs "$place"; done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  for device in null zero full random urandom tty; do
    touch "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
  done
  ln -s pts/ptmx dev/ptmx
  ln -s /proc/self/fd dev/fd
  ln -s null dev/console
  [ ! -e etc/fstab ] || mount --bind /dev/null etc/fstab
  mkdir tmp/try
  mount --bind "$folder" tmp/try
  cat >etc/systemd/system/try.service <<'EOF'
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=/tmp/try/try inside
StandardOutput=append:/tmp/try/log
StandardError=inherit
EOF
  pivot_root . mnt
  umount -l /mnt
  exec env -i container=cairn PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    "$(command -v /lib/systemd/systemd /usr/lib/systemd/systemd | head -n 1)" --unit=try.service --show-status=no
}

# await WHAT COMMAND… repeats a command until it succeeds.
await() {
  local what=$1 end=$((SECONDS + patience))
  until "${@:2}"; do
    [ "$SECONDS" -lt "$end" ] || fail "not within $patience s: $what"
    sleep 0.2
  done
}

# of PROPERTY prints what systemd knows of the service.
of() { systemctl show -P "$1" cairn-node; }

# serves waits for a process other than $pid that is ready, and looks whether it has the event.
serves() {
  await "the node serves" is_ready
  pid=$(of MainPID)
  [ "$(cairn read order-1 | wc -l)" = 1 ] || fail "the event is not there"
}
is_ready() { [ "$(of ActiveState)" = active ] && [ "$(of MainPID)" != "$pid" ] && [ "$(of StatusText)" = ready ]; }

fail() {
  echo "systemd: $*"
  exit 1
}

inside() {
  local package settings=/etc/cairn/node.env
  package=$(echo /tmp/try/dist/*.deb)
  pid=0
  trap '[ $? = 0 ] || journalctl --no-pager -n 30 -u cairn-node' EXIT
  export HOME=/root

  dpkg -i "$package" >/dev/null
  [ "$(of ActiveState)" = inactive ] || fail "the package starts a node that nobody has set up"
  systemctl enable --quiet --now cairn-node
  await "the node serves" is_ready
  cairn append order-1 -t OrderPlaced -d '{}' >/dev/null
  serves
  say "it is installed, and serves"

  kill -KILL "$pid"
  serves
  say "it was killed, and is there again"

  mkdir /run/systemd/system/cairn-node.service.d
  printf '[Service]\nWatchdogSec=3\n' >/run/systemd/system/cairn-node.service.d/try.conf
  systemctl daemon-reload
  systemctl restart cairn-node
  serves
  kill -STOP "$pid"
  serves
  say "it hung, and was started anew"

  dpkg -i "$package" >/dev/null
  [ "$(of MainPID)" = "$pid" ] || fail "an upgrade restarts the node by itself"
  systemctl restart cairn-node
  serves
  say "it was upgraded"

  cp "$settings" /tmp/settings
  echo CAIRN_EXPECT=three >>"$settings"
  ! systemctl restart cairn-node 2>/dev/null || fail "it starts with a wrong setting"
  await "the status names the wrong setting" names CAIRN_EXPECT
  [ "$(of ActiveState)" = failed ] || fail "it is tried again with a wrong setting"
  [[ $(systemctl status --no-pager cairn-node) == *"Status: "*CAIRN_EXPECT* ]] || fail "systemctl status does not name the wrong setting"
  [[ $(journalctl -q -u cairn-node -p err) == *CAIRN_EXPECT* ]] || fail "the journal takes the reason for no error"
  cp /tmp/settings "$settings"
  systemctl restart cairn-node
  serves
  say "a wrong setting was named, and mended"

  dpkg -r cairn >/dev/null
  ! kill -0 "$pid" 2>/dev/null || fail "it runs on without its package"
  dpkg -P cairn >/dev/null
  dpkg -i "$package" >/dev/null
  systemctl start cairn-node
  serves
  say "it was removed and purged, and its data were kept"

  rm -rf /var/lib/cairn
  await "it notices that its data has vanished" journal "has vanished while the node ran"
  await "it is not started on an empty directory" is_failed
  names "has vanished while the node ran" || fail "the status does not say that its data has vanished"
  [ -s /var/lib/cairn.log-id ] || fail "the service has not noted its log beside its data"
  truncate -s 0 /var/lib/cairn.log-id
  rm -rf /var/lib/cairn
  manual
}
is_failed() { [ "$(of ActiveState)" = failed ]; }
journal() { [[ $(journalctl -q -u cairn-node) == *"$1"* ]]; }
names() { [[ $(of StatusText) == *"$1"* ]]; }

# typed PAGE HEADING N prints the Nth block of lines to type under a heading of the manual.
typed() {
  awk -v heading="## $2" -v n="$3" '
    /^## / { here = $0 == heading }
    /^```/ { if (on) exit; on = here && $0 == "```sh" && ++blocks == n; next }
    on' "/usr/share/doc/cairn/docs/$1.md" >/tmp/typed
  [ -s /tmp/typed ] || fail "$1.md has no block $3 under $2"
  cat /tmp/typed
}

# follow types such a block, as root of machine 1. What recover asks for has no terminal here.
follow() {
  typed "$@" | sed -e 's/^sudo cairn recover.*/& --yes/' -e '/^sudo apt /d' -e 's/ cairn_VERSION_amd64.deb//' >/tmp/lines
  . /tmp/lines >/dev/null
}
sudo() { "$@"; }
scp() { cp -r "$2" .; } # the other machines are this one
ssh() { if [ "$2" = db1 ]; then "${@:3}"; else machine "${2#db}"; fi; }

# machine N runs the node of another machine, with the files of its folder.
machine() {
  cp -rT "db$1" "/tmp/db$1"
  chown -R cairn "/tmp/db$1" # all nodes write to the archive as the same user
  sed -n -e "s|/etc/cairn|/tmp/db$1|" -e 's/^CAIRN_/export CAIRN_/p' "db$1/node.env" >"/tmp/node-$1.env"
  (. "/tmp/node-$1.env" && CAIRN_DATA=/tmp/node-$1 exec setpriv --reuid cairn --regid cairn --clear-groups cairn-node 2>>"/tmp/node-$1.log") &
  machines[$1]=$!
}
# lose N ends it, and its disk is gone.
lose() {
  kill -KILL "${machines[$1]}"
  wait "${machines[$1]}" 2>/dev/null || true
  rm -rf "/tmp/node-$1"
}
archived() { [[ $(cairn cluster status) == *'"restorable":'* ]]; }
whole() { [[ $(cairn cluster status) == *'"survives":1,'* ]]; }

manual() {
  local setup='Three machines' machines=() i
  cd /root
  for i in 1 2 3; do ip address add "10.0.0.$i/32" dev lo; done
  printf '10.0.0.%d db%d\n' 1 1 2 2 3 3 >/etc/hosts
  mkdir -p /mnt/archive
  for i in 1 2 3 4; do follow deploy "$setup" "$i"; done
  await "three machines are a cluster" whole
  [ "$(ps -o comm= -p "$(of MainPID)")" = cairn-node ] || fail "ps doesn't show the node by its name"
  say "three machines were set up"

  pid=$(of MainPID)
  follow deploy 'HTTPS and tokens' 2
  cmp prod/db1/node.crt /etc/cairn/node.crt
  [ "$(of MainPID)" = "$pid" ] || fail "a new certificate restarts the node"
  say "a certificate was renewed"

  follow recovery 'Lost a disk' 1
  await "the node has everything again, and votes" whole
  say "a disk was lost"

  lose 2
  lose 3
  follow recovery 'No healthy majority' 1
  follow recovery 'No healthy majority' 2
  machine 2
  machine 3
  await "the others have joined the node that was recovered" whole
  [ "$(cairn read account-42 | wc -l)" = 1 ] || fail "the event is not there"
  say "a majority was lost"

  await "the recovered log is archived" archived
  lose 2
  lose 3
  systemctl kill --signal KILL cairn-node
  systemctl stop cairn-node
  rm -rf /var/lib/cairn
  follow recovery 'Lost all machines' 1
  machine 2
  machine 3
  await "the others have joined the node that was restored" whole
  [ "$(cairn read account-42 | wc -l)" = 1 ] || fail "the event is not there"
  lose 2
  lose 3
  say "all machines were lost"
}

case ${1-} in
boot | inside) "$@" ;;
*) build ;;
esac
