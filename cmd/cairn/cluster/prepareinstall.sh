#!/bin/sh
# Installs this folder on its machine, and starts the node:
#
#   sudo sh FOLDER/install.sh [PACKAGE.deb]
#
# If the node is already installed, only its certificate is replaced, without a restart.
set -eu
id='' host='' others='' archive=''
folder=$(dirname "$0")

fail() {
  echo "$id: $*" >&2
  exit 1
}

# address NAME prints the IPv4 address that a name has on this machine.
address() { getent ahostsv4 "$1" | awk 'NR == 1 { print $1 }'; }

# listen prints the node's listen address. Debian gives a machine's own name the address 127.0.1.1, which others can't
# reach. In that case it prints the source address of the route to the other nodes.
listen() {
  case $(address "$host") in
    "$host") echo "$host" && return ;;
    127.*) ;;
    *) echo "$host" && return ;;
  esac
  for other in $others; do
    ip -o route get "$(address "$other")" 2>/dev/null | sed -n 's/.* src \([0-9.]*\).*/\1/p' | grep -v '^127\.' && return
  done
  fail "here $host is a loopback address, which others can't reach: give it the machine's address in /etc/hosts"
}

certificate() {
  install -m 640 -g cairn "$folder/node.key" "$folder/node.crt" /etc/cairn
}

# Archived files are private to their owner, so the user cairn needs the same ID on all machines. The package would pick any
# free ID, so this creates the user first: with the ID of the archive's owner, or with one that Debian does not assign.
create_user() {
  [ -d "$archive" ] && ! id -u cairn >/dev/null 2>&1 || return 0
  owner=$(stat -L -c %u "$archive")
  if getent passwd "$owner" >/dev/null; then owner=65070; fi
  systemd-sysusers --inline "u cairn $owner \"Cairn node\" /var/lib/cairn"
}

# The first machine leaves a private file in the archive. The others must be able to read it, and the directories of all logs.
check_owner() {
  probe=$archive/.cairn-owner
  for file in "$probe" "$archive"/????????-????-*; do
    [ ! -e "$file" ] || runuser -u cairn -- test -r "$file" ||
      fail "$file belongs to user ID $(stat -c %u "$file"), but the user cairn has the ID $(id -u cairn) here. It needs the same ID on all machines:" \
        "change it with 'usermod --uid ID cairn' and 'chown -R cairn /var/lib/cairn*', and run this again"
  done
  runuser -u cairn -- test -w "$archive" ||
    fail "the user cairn (ID $(id -u cairn) here) can't write to $archive: make it the owner, with the same ID on all machines, and run this again"
  runuser -u cairn -- touch "$probe"
  runuser -u cairn -- chmod 600 "$probe" || true # some network file systems have no modes
}

# The service may write only to paths that its unit allows. The directory is not created, because its disk may be unmounted.
allow_archive() {
  [ -d "$archive" ] || fail "the archive $archive is not there: mount it, and run this again"
  [ "$(stat -L -c %d "$archive")" != "$(stat -c %d /)" ] ||
    echo "$id: warning: the archive $archive is on this machine's own disk, and would be lost with it. Is it not mounted?" >&2
  [ -z "$(find "$archive/" -maxdepth 0 -empty -user root)" ] || chown cairn:cairn "$archive" || true
  check_owner
  mkdir -p /etc/systemd/system/cairn-node.service.d
  printf '[Unit]\nAfter=remote-fs.target\n[Service]\nReadWritePaths=-%s\n' "$archive" >/etc/systemd/system/cairn-node.service.d/archive.conf
  systemctl daemon-reload
}

[ "$(id -u)" = 0 ] || fail "run this with sudo"

# Never overwrite another node's files. The CA certificate shows whether they belong to this cluster.
installed=
if grep -qs '^ *CAIRN_' /etc/cairn/node.env; then
  grep -qxF "CAIRN_ID=$id" /etc/cairn/node.env || fail "/etc/cairn/node.env has the settings of another node; nothing was changed"
  cmp -s "$folder/ca.crt" /etc/cairn/ca.crt ||
    fail "$folder/ca.crt differs from /etc/cairn/ca.crt, so this may be a node of another cluster; nothing was changed." \
      "To replace the CA, see docs/deploy.md#replace-the-ca"
  installed=yes
elif ! cmp -s "$folder/ca.crt" /etc/cairn/ca.crt; then
  for other in /etc/cairn/secret /etc/cairn/ca.crt /etc/cairn/node.key /var/lib/cairn/node.json; do
    [ ! -e "$other" ] || fail "$other belongs to another node: move that node's files away first; nothing was changed"
  done
fi

# Either secret may be the newer one, and installing an old one could undo a rotation.
if [ -e /etc/cairn/secret ] && [ "$(cat "$folder/secret")" != "$(cat /etc/cairn/secret)" ]; then
  fail "$folder/secret differs from /etc/cairn/secret; nothing was changed. Copy the newer one over the other, and run this again"
fi

create_user
[ $# = 0 ] || apt-get install -y "$(realpath "$1")"
command -v cairn-node >/dev/null || fail "Cairn is not installed here: name its package after install.sh"

if [ -n "$installed" ]; then
  certificate
  systemctl enable --now cairn-node
  echo "$id has the certificate of this folder, and keeps its settings; you may delete $folder on this machine"
  exit
fi

! systemctl is-active --quiet cairn-node || fail "a node runs here already; its settings were not changed"
[ -n "$(getent ahosts "$host")" ] || fail "this machine doesn't know the name $host: add it to DNS or /etc/hosts, on all machines"
own=$(listen)
[ -z "$archive" ] || allow_archive
install -m 644 "$folder/ca.crt" /etc/cairn
[ -e /etc/cairn/secret ] || install -m 640 -g cairn "$folder/secret" /etc/cairn
certificate
# The settings are installed last and atomically, so that the script can be rerun after a failure.
(umask 077 && sed -E "s/^(CAIRN_(HTTP|RAFT|GOSSIP))=$host:/\1=$own:/" "$folder/node.env" >/etc/cairn/node.env.new)
mv /etc/cairn/node.env.new /etc/cairn/node.env
systemctl enable --now cairn-node || fail "the node did not start: 'systemctl status cairn-node' says why"
echo "$id runs; you may delete $folder on this machine"
