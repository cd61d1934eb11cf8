#!/usr/bin/env bash
# Builds the manual as a static site in bin/site, and fails on a broken link or on a resource from another host.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
if ! command -v mkdocs >/dev/null; then
  echo "site: MkDocs is missing. On Debian, run: apt install mkdocs mkdocs-material mkdocs-material-extensions" >&2
  exit 1
fi
export PYTHONDONTWRITEBYTECODE=1
python3 -m unittest discover --quiet --start-directory scripts/site
python3 scripts/site/build.py bin/site
