#!/usr/bin/env bash
# Runs compose.yaml as the README says, which builds the image: a container is killed, a volume is
# lost, and the example of `cairn-node -help` forms a cluster. Needs Linux, root and Go; installs
# docker.io and docker-compose if they are missing and apt-get is there. Where containers can't run
# it says "skipped", and why, and that is no failure.
#
# The daemon is one of its own: its socket and files are in a new folder, and it and all
# containers live in namespaces without a way to any network, and end with this script. So the
# images golang and busybox are made of what this machine has.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/tools.bash
source "$repo/scripts/tools.bash"
limit=900 # seconds for all of it
patience=240 # for what must come about

skip() {
  echo "containers: skipped: $*"
  exit 0
}

say() { printf 'containers: %s (%d s)\n' "$*" "$SECONDS"; }

install() { # COMMAND PACKAGE
  command -v "$1" >/dev/null && return
  command -v apt-get >/dev/null || skip "$1 is missing, and there is no apt-get to install $2"
  DEBIAN_FRONTEND=noninteractive retry apt-get update -qq || skip "apt-get update fails"
  DEBIAN_FRONTEND=noninteractive retry apt-get install -y -qq --no-install-recommends "$2" >/dev/null || skip "$2 can't be installed"
}

if [ "${1-}" != inside ]; then
  [ "$(uname -s)" = Linux ] && [ "$(id -u)" = 0 ] || skip "it needs Linux and root"
  install dockerd docker.io
  install docker-compose docker-compose
  install curl curl
  refused=$(unshare --net --mount --pid --fork true 2>&1) || skip "no namespaces: $refused"
  (cd "$repo" && retry go mod download)
  folder=$(mktemp -d)
  trap 'rm -rf "$folder"' EXIT
  status=0
  timeout "$limit" unshare --net --mount --pid --fork --kill-child --mount-proc "${BASH_SOURCE[0]}" inside "$folder" || status=$?
  [ "$status" != 124 ] || echo "containers: not done within $limit s" >&2
  exit "$status"
fi

folder=$2
export DOCKER_HOST=unix://$folder/docker.sock DOCKER_CONFIG=$folder COMPOSE_PROJECT_NAME=cairn
mount -t tmpfs tmpfs /run # another daemon's sockets are not ours
ip link set lo up
dockerd --host "$DOCKER_HOST" --data-root "$folder/data" --exec-root "$folder/exec" --pidfile "$folder/pid" \
  --iptables=false --ip6tables=false --ip-masq=false >"$folder/log" 2>&1 &
daemon=$!
until docker version >/dev/null 2>&1; do
  kill -0 "$daemon" 2>/dev/null || skip "the daemon ends with: $(tail -n 1 "$folder/log")"
  sleep 0.2
done
end() {
  local status=$?
  if [ "$status" != 0 ]; then
    tail -n 20 "$folder/compose.log" >&2 || true
    docker ps -aq | xargs -rn 1 docker logs --tail 20 >&2 || true
  fi
  docker ps -aq | xargs -r docker rm -fv >/dev/null || true # their control groups go with them
  kill "$daemon"
  wait "$daemon" || true
  rmdir /sys/fs/cgroup/{,*/}docker 2>/dev/null || true
  exit "$status"
}
trap end EXIT
say "the daemon runs"

# await WHAT COMMAND… repeats a command until it succeeds.
await() {
  local what=$1 end=$((SECONDS + patience))
  until "${@:2}"; do
    [ "$SECONDS" -lt "$end" ] || { echo "containers: not within $patience s: $what" >&2; exit 1; }
    sleep 0.5
  done
}

# healthy CONTAINER… waits until the nodes say that they are ready.
healthy() {
  local container
  for container in "$@"; do await "$container is healthy" is_healthy "$container"; done
}
is_healthy() { [ "$(docker inspect -f '{{.State.Health.Status}}' "$1")" = healthy ]; }

# cairn CONTAINER ARGUMENT… runs a command of cairn there.
cairn() { docker exec "$1" /cairn "${@:2}"; }

# holds CONTAINER N waits until the node itself has the N events of the stream.
holds() { await "$1 has $2 events" has "$@"; }
has() { [ "$(cairn "$1" read order-1 --local --pin 2>/dev/null | wc -l)" = "$2" ]; }

compose() { docker-compose --ansi never "$@" 2>>"$folder/compose.log"; }

# compiled prints the files of Go's cache that the two programs are made of: the packages, and the entries that name them.
# Go uses them only for the same sources and flags. Without them the image takes three minutes longer.
compiled() {
  local packages
  packages=$(cd "$repo" && CGO_ENABLED=0 go list -trimpath -gcflags=all=-dwarf=false -deps -export -f '{{.Export}}' ./cmd/cairn ./cmd/node | grep .)
  echo "$packages"
  grep -rlF --include='*-a' -f <(sed 's|.*/||; s|-d$||' <<<"$packages") "$cache"
}

# downloaded prints the files of the modules in go.mod. Go's cache also has those of all other projects.
downloaded() {
  (cd "$repo" && go mod download -json) | sed -nE 's/^\t"(Info|Zip)": "(.*)",$/\2/p'
  find "$modules" -name '*.mod'
}

# The commands that Dockerfile and compose.yaml use, with their libraries, and Go with the modules and its cache.
# Go unpacks the modules into a volume, so that Docker does not store them in a layer.
mapfile -t programs < <(echo /bin/sh && type -P mkdir mv head base64 chown chmod)
mapfile -t libraries < <(ldd "${programs[@]}" | grep -o '/[^ :]*\.so[^ :]*' | sort -u)
goroot=$(go env GOROOT) modules=$(go env GOMODCACHE)/cache/download cache=$(go env GOCACHE)
mapfile -t cached < <(compiled && downloaded)
tar -C / -ch --exclude="${goroot#/}"/{test,api,src/cmd,'*/testdata','*_test.go'} \
  --transform "s|^${goroot#/}|usr/local/go|;s|^${modules#/}|modules|;s|^${cache#/}|cache|" \
  "${programs[@]#/}" "${libraries[@]#/}" "${goroot#/}" "${cached[@]#/}" |
  docker import --change 'ENV PATH=/usr/local/go/bin:/usr/bin:/bin GOPROXY=file:///modules GOTOOLCHAIN=local GOCACHE=/cache GOGC=400' \
    --change 'VOLUME /scratch' --change 'ENV TMPDIR=/scratch GOMODCACHE=/scratch/modules' \
    - "$(sed -n 's/^FROM \(golang.*\) AS.*/\1/p' "$repo/Dockerfile")" >/dev/null
docker tag "$(docker images -q golang)" busybox
say "there are images to build with"

cd "$repo"
compose build >"$folder/build.log" 2>&1 || { tail -n 20 "$folder/build.log" >&2; exit 1; } # newer ones do it by themselves
compose up -d
say "the image is built: $(docker image inspect -f '{{.Size}}' cairn) bytes"
mapfile -t nodes < <(compose ps -q cairn-1 cairn-2 cairn-3)
healthy "${nodes[@]}"
cairn "${nodes[0]}" append order-1 -t OrderPlaced -d '{}' >/dev/null
curl -fsS http://127.0.0.1:7010/v1/streams/order-1/events >/dev/null
say "three nodes are one cluster, and answer outside of it"

# The root file system is read-only, and the image has no home and no /tmp.
[ "$(cairn "${nodes[0]}" sql -o csv 'select count(*) as n from events' | tail -n 1 | tr -d '\r')" = 1 ]
cairn "${nodes[0]}" verify >/dev/null
cairn "${nodes[0]}" context add second --node cairn-2:7070 --pin >/dev/null
cairn "${nodes[0]}" read order-1 --context second >/dev/null
cairn "${nodes[0]}" backup /data/backup >/dev/null
cairn "${nodes[0]}" check /data/backup >/dev/null
say "commands that write files work in the image"

docker kill "${nodes[0]}" >/dev/null
cairn "${nodes[1]}" append order-1 -t OrderPaid -d '{}' >/dev/null
docker start "${nodes[0]}" >/dev/null
holds "${nodes[0]}" 2
say "one was killed, and has what came meanwhile"

docker rm -f "${nodes[2]}" >/dev/null
docker volume rm cairn_cairn-3 >/dev/null
cairn "${nodes[1]}" append order-1 -t OrderSent -d '{}' >/dev/null
compose up -d
nodes[2]=$(compose ps -q cairn-3)
holds "${nodes[2]}" 3
healthy "${nodes[@]}"
say "one lost its volume, and has everything again"

compose down -v

# A node alone, as the page has it.
alone=$(eval "$(sed -n 's/^docker run --rm/docker run -d/p' "$repo/deploy/README.md")")
healthy "$alone"
curl -fsS http://127.0.0.1:7070/readyz >/dev/null
docker rm -fv "$alone" >/dev/null
say "a node alone answers"

# The example of the help, in each container with its own name.
example=$(docker run --rm cairn -help | awk '/^  Three containers/ { here = 1; next } !NF { here = 0 } here' | tr -d '\\\n')
[ -n "$example" ] || { echo "the help has no example for containers" >&2; exit 1; }
head -c 32 /dev/urandom | base64 >"$folder/secret"
docker network create example >/dev/null
for i in 1 2 3; do
  # shellcheck disable=SC2086 # words are what it is made of
  docker run -d --name "cairn-$i" --network example -v "$folder/secret:/run/secrets/cairn:ro" cairn \
    $(sed "s/^ *cairn-node//; s/-advertise cairn-1/-advertise cairn-$i/" <<<"$example") >/dev/null
done
healthy cairn-1 cairn-2 cairn-3
cairn cairn-1 append order-1 -t OrderPlaced -d '{}' >/dev/null
for i in 1 2 3; do holds "cairn-$i" 1; done
say "the example of the help forms a cluster"
