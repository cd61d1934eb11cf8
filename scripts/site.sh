#!/usr/bin/env bash
# Builds the manual as a static site in bin/site, and fails on a broken link or on a resource from another host.
# mdbook is taken from the PATH, or else installed into bin/ from conda-forge.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash

if ! command -v mdbook >/dev/null; then
  command -v micromamba >/dev/null || { echo "site: install mdBook 0.5, or micromamba, with which this script installs it" >&2 && exit 1; }
  make_environment bin/mdbook mdbook=0.5.2
  PATH=$PATH:$PWD/bin/mdbook/bin
fi
export PYTHONDONTWRITEBYTECODE=1
python3 -m unittest discover --quiet --start-directory scripts/site
python3 scripts/site/build.py bin/site
