#!/usr/bin/env bash
# isolate.sh REPOSITORY SECONDS is the first process in the cluster's namespaces. It replaces the host's file system with a
# disposable Debian, and exits when /lab/stop appears or the time is up.
set -euo pipefail
# shellcheck source=scripts/kubernetes/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
[ $$ = 1 ] || fail "run this through scripts/kubernetes.sh"

cd "${PLATFORM:?}/cluster"
mkdir changes work root
mount -t overlay -o lowerdir=../root,upperdir=changes,workdir=work overlay root
mount --mkdir --bind lab root/lab
mount --mkdir --bind ../logs root/logs
mount --mkdir --bind -o ro ../conda root/opt/conda
mount --mkdir --bind -o ro ../tools root/opt/tools
mount --mkdir --bind -o ro "$1" root/repo
mount_kernel root

mount -t tmpfs -o mode=755 tmpfs root/dev
cp -a /dev/{null,zero,full,random,urandom,tty} root/dev
mount --mkdir -t devpts -o newinstance,ptmxmode=666 devpts root/dev/pts
ln -s pts/ptmx /proc/self/fd root/dev
ln -s fd/0 root/dev/stdin
ln -s null root/dev/kmsg # the kubelet opens the kernel's log

cd root
pivot_root . mnt
PATH=/usr/sbin:/usr/bin
umount --lazy /mnt
hostname control
touch /lab/booted
while [ ! -e /lab/stop ] && [ "$SECONDS" -lt "$2" ]; do sleep 1; done
# A frozen process cannot be killed.
for state in /sys/fs/cgroup/freezer/worker-*/freezer.state; do
  [ ! -e "$state" ] || echo THAWED >"$state"
done
