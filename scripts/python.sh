#!/usr/bin/env bash
# Checks the Python client: types, tests, the cases that all clients must pass, the adapters for agents with their
# example, and the packages.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash
export CGO_ENABLED=0 GOFLAGS='-trimpath -gcflags=all=-dwarf=false' # as in the Makefile, so that nothing is compiled twice
test=$PWD/bin/test
mkdir -p "$test"
make --no-print-directory test-programs
go build -ldflags=-s -o "$test/cases-proxy" ./clients/cases/proxy
export CASES_PROXY=$test/cases-proxy
export CAIRN_BIN=$test/cairn # ProcessTest starts it

npm_install "$test/pyright" pyright@1.1.414
pyright=$test/pyright/node_modules/.bin/pyright

python=/usr/bin/python3 # Debian's
cd clients/python
unset PYTHONDONTWRITEBYTECODE # or each process would compile the frameworks again
mypy --cache-dir "$tools/mypy" cairn_events tests make_types.py
MYPYPATH=. mypy --cache-dir "$tools/mypy" --strict ../../bench/faults ../../jepsen-lite/apps/app.py ../../jepsen-lite/releases/app/bank.py
MYPYPATH=. mypy --cache-dir "$tools/mypy" --strict ../../examples/starter/python # internal/promises runs it
"$pyright"
"$python" -m unittest

# asyncio and reference counts change from version to version. So their tests also run on the oldest Python that the client names, and on the newest.
if command -v micromamba > /dev/null; then
	for version in "$(sed -n 's/^requires-python = ">=\(.*\)"$/\1/p' pyproject.toml)" 3.15; do
		make_environment "$test/python-$version" "python=$version"
		"$test/python-$version/bin/python" -m unittest tests.test_asyncio tests.test_work tests.test_snapshot -k test_asyncio -k async_client -k test_snapshot
	done
else
	echo "SKIPPED: other versions of Python, because micromamba is missing, which installs them"
fi

# Runs the mypy of an environment. Its cache stays there, because analyzing the frameworks takes most of the time.
mypy_in() { "$1/bin/mypy" --cache-dir "$1/mypy-cache" "${@:2}"; }

# Checks the adapter for a framework, with the packages of conda-forge that it needs.
adapter() {
	local name=$1 environment=$test/$1
	shift
	if ! command -v micromamba > /dev/null; then
		echo "SKIPPED: the adapter $name, because micromamba is missing, which installs its framework"
		return
	fi
	make_environment "$environment" python=3.12 mypy=1.20.0 "$@"
	mypy_in "$environment" cairn_events/*"$name"*.py tests/agents/test_"$name"*.py
	cat > "$test/pyright-$name.json" <<-END
		{"include": ["../../clients/python/cairn_events/*$name*"], "typeCheckingMode": "strict", "pythonVersion": "3.10"}
	END
	"$pyright" --pythonpath "$environment/bin/python" --project "$test/pyright-$name.json"
	PYTHONPATH=. "$environment/bin/python" -m unittest discover --start-directory tests/agents --pattern "test_$name*.py"
}
adapter langgraph langgraph=1.1.3 langgraph-checkpoint=4.0.1
adapter openai_agents openai-agents=0.10.5 cryptography # for the SDK's EncryptedSession

# Web applications run the client under uvicorn and uvloop, with Pydantic models, and beside Postgres.
if command -v micromamba > /dev/null; then
	make_environment "$test/web" python=3.12 mypy=1.20.0 fastapi-core=0.136.3 uvicorn=0.54.0 uvloop=0.22.1 pydantic=2.14.1 psycopg=3.3.3
	mypy_in "$test/web" --python-version 3.12 --follow-imports silent tests/web/*.py ../../examples/postgres/*.py
	"$test/web/bin/python" -m unittest tests/web/test_*.py
	PYTHONPATH=$PWD "$test/web/bin/python" ../../examples/postgres/test_crashes.py
else
	echo "SKIPPED: uvloop, Pydantic and examples/postgres, because micromamba is missing, which installs their packages"
fi

# The desk of agents has workers in both languages, and a real node.
if [ -e "$test/langgraph/bin/python" ]; then
	[ -d ../typescript/node_modules ] || (cd ../typescript && npm_ci)
	mypy_in "$test/langgraph" ../../examples/desk/*.py
	PYTHONPATH=$PWD TEST_CAIRN=$test/cairn "$test/cairn" dev --single -- "$test/langgraph/bin/python" ../../examples/desk/test_story.py
else
	echo "SKIPPED: examples/desk, because LangGraph for Python is missing"
fi

# pip must make the same package as a node.
rm -rf "$test/pip"
"$python" -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$test/pip" .
cd ../..
PIP_WHEELS=$test/pip go test -vet=off -ldflags=-s -count=1 -run TestForPip ./clients
