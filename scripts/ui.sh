#!/usr/bin/env bash
# Checks the web UI, the page at /ui/: types, style, and what a person does there, in Chromium with real nodes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash
make --no-print-directory test-programs
export CAIRN=$PWD/bin/test/cairn

cd httpapi/ui
npm_ci
npm run lint
npm run types
CHROMIUM=$(command -v chromium) npm test
