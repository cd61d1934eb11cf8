# Shared by scripts/kubernetes.sh and the scripts that it runs inside its namespaces.
# shellcheck disable=SC2034 # those scripts use the variables

umask 022 # commands under a drill inherit cairn's private mask, with which containers cannot read their images

control=10.77.0.100 # the address of the control plane, DNS and S3; worker N has 10.77.0.N
controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
namespaces=(--net --mount --pid --ipc --uts --cgroup --fork --kill-child)

say() { printf 'kubernetes: %s (%d s)\n' "$*" "$SECONDS"; }

fail() {
  echo "kubernetes: $*" >&2
  exit 1
}

# await WHAT COMMAND… repeats a command until it succeeds, for up to five minutes.
await() {
  local deadline=$((SECONDS + 300))
  until "${@:2}" >/dev/null; do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting until $1"
    sleep 2
  done
}

# quietly COMMAND… sends the errors of a command that is expected to fail at first to a log.
quietly() { "$@" 2>>/logs/retries.log; }

# require_isolation stops a script that would reconfigure the host if it were started directly.
require_isolation() { [ -e /lab/booted ] || fail "run this through scripts/kubernetes.sh"; }

# hierarchy CONTROLLER prints the controllers that share its hierarchy, a colon, and this process's cgroup in it.
hierarchy() { grep -E "^[0-9]+:([^:]*[,=])?$1[,:]" /proc/self/cgroup | cut -d: -f2-; }

# create_cgroups NAME creates cgroups below this process's own, so that their limits still apply, and prints their paths.
create_cgroups() {
  local controller parent
  for controller in "${controllers[@]}"; do
    parent=/sys/fs/cgroup/$controller$(hierarchy "$controller" | cut -d: -f2-)
    mkdir -p "$parent/$1"
    echo "$parent/$1"
    case $controller in
      cpuset) cp "$parent"/cpuset.{cpus,mems} "$parent/$1" ;;
      cpu) echo 4096 >"$parent/$1/cpu.shares" ;; # by default, all its processes together would weigh as much as one
    esac
  done
}

# join_cgroups FILE moves this shell into the cgroups that the file lists.
join_cgroups() {
  local group
  while read -r group; do echo "$BASHPID" >"$group/cgroup.procs"; done <"$1"
}

# remove_cgroups FILE waits until those cgroups are empty, and removes them.
remove_cgroups() {
  local group
  while read -r group; do
    [ ! -d "$group" ] || await "$group is empty" find "$group" -depth -type d -delete
  done <"$1"
}

# mount_kernel ROOT mounts /proc and /sys for new namespaces. Only network sysctls and the namespace's cgroups are writable.
mount_kernel() {
  local controller options
  mount -t proc proc "$1/proc"
  mount --bind "$1/proc/sys" "$1/proc/sys"
  mount --bind "$1/proc/sys/net" "$1/proc/sys/net"
  mount -o remount,bind,ro "$1/proc/sys"
  mount -t sysfs -o ro sysfs "$1/sys"
  mount -t tmpfs tmpfs "$1/sys/fs/cgroup"
  for controller in "${controllers[@]}"; do
    options=$(hierarchy "$controller" | cut -d: -f1)
    mount --mkdir -t cgroup -o "${options/name=/none,name=}" cgroup "$1/sys/fs/cgroup/$controller"
  done
}
