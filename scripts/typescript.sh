#!/usr/bin/env bash
# Checks the TypeScript client: types, style, import cycles, whether dist/ is current, the cases that all clients must pass, and the
# README's code in Node.js, Deno and Bun, and in Chromium if it is installed. It also tests the installed package with Jest
# and TypeScript 5, and the adapter for Emmett.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash
export CGO_ENABLED=0 GOFLAGS='-trimpath -gcflags=all=-dwarf=false' # as in the Makefile, so that nothing is compiled twice
bin=$PWD/bin/test
make --no-print-directory test-programs
go build -ldflags=-s -o "$bin/cases-proxy" ./clients/cases/proxy
retry npm install --prefix "$bin/runtimes" --no-audit --no-fund deno@2 bun@1 jest@30 typescript@5.9

cd clients/typescript
npm_ci
npm run types -- --check
npm run lint
npx tsc -p ../../jepsen-lite/apps
npx tsc -p ../../jepsen-lite/releases/app
rm -rf dist
CHROMIUM=$(command -v chromium || true) CAIRN_BIN=$bin/cairn CASES_PROXY=$bin/cases-proxy TOOLS=$bin/runtimes/node_modules/.bin RUNTIMES=node,deno,bun PATH=$bin/runtimes/node_modules/.bin:$PATH npm test
changed=$(git status --porcelain dist)
[ -z "$changed" ] || {
  echo "clients/typescript/dist is out of date: commit the regenerated files" >&2
  exit 1
}

cd ../../examples/emmett
retry npm ci --prefer-offline --no-audit --no-fund
"$bin/cairn" dev --single -- npm test
