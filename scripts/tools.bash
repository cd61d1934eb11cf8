# shellcheck shell=bash
# Installs test tools into a cache that all clones share, like Go's build cache. It can be deleted between runs.
tools=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools

# retry COMMAND… runs a command that downloads something, up to four times, so that a brief network failure fails no check.
retry() {
  local pause
  for pause in 2 10 30; do
    "$@" && return
    echo "retrying in $pause s: $*" >&2
    sleep "$pause"
  done
  "$@"
}

# install_once KEY COMMAND… sets $installed to a directory that COMMAND has created, and calls COMMAND only for a new KEY.
# The directory is its last argument. The link appears last, so interrupted and concurrent runs never see a partial one.
install_once() {
  local link fresh
  link=$tools/$(git hash-object --stdin <<<"$(uname -sm) $1")
  if [ ! -d "$link" ]; then
    mkdir -p "$tools"
    fresh=$(mktemp -d "$tools/files.XXXXXX")
    if ! retry install_into "$fresh/root" "${@:2}"; then
      rm -rf "$fresh"
      return 1
    fi
    ln -sfn "$fresh/root" "$link"
  fi
  installed=$(readlink "$link")
}

# install_into DIRECTORY COMMAND… first deletes what a failed attempt has left.
install_into() { rm -rf "$1" && "${@:2}" "$1"; }

# make_environment PATH PACKAGE… makes PATH a link to an environment with these packages from conda-forge.
# Python compiles the modules that it imports, which are far fewer than those installed.
make_environment() {
  install_once "${*:2}" micromamba create --quiet --yes --no-pyc "${@:2}" --override-channels --channel conda-forge --prefix
  link_installed "$1"
}

# go_install PATH PACKAGE@VERSION makes PATH a link to a directory that has this Go program in bin/. Unlike
# `go run PACKAGE@VERSION`, it needs the network only once for each version of Go.
go_install() {
  install_once "$(go env GOVERSION) $2" go_install_into "$2" || return
  link_installed "$1"
}

# These are the Makefile's settings, so the standard library is not compiled again.
go_install_into() { CGO_ENABLED=0 GOBIN=$2/bin go install -trimpath -gcflags=all=-dwarf=false -ldflags=-s "$1"; }

# npm_install PATH PACKAGE@VERSION makes PATH a link to a directory that has this npm package in node_modules/.
npm_install() {
  install_once "npm $2" npm install --no-audit --no-fund "$2" --prefix
  link_installed "$1"
}

link_installed() {
  mkdir -p "$(dirname "$1")"
  rm -rf "$1"
  ln -s "$installed" "$1"
}

# npm_ci has the effect of `npm ci`, for a package without local dependencies. The lock files name no registry, so npm
# itself would fetch and parse the metadata of every release of every dependency.
npm_ci() {
  install_once "$(node --version && cat package.json package-lock.json)" npm_ci_into
  rm -rf node_modules
  cp -a "$installed" node_modules
}

npm_ci_into() { npm ci --no-audit --no-fund && mv node_modules "$1"; }
