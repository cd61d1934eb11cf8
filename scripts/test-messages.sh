#!/usr/bin/env bash
# Rejects new failure messages in Go tests that have no word, such as t.Errorf("%+v", got) or t.Fatal(got, err).
# scripts/wordless.txt has the number of older ones in each file.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

receiver='\b(t|b|f|tb|rt)\.'
format_without_words='(Errorf|Fatalf)\("(%[-+# 0-9.]*[a-zA-Z]|\\[nt]|[^a-zA-Z"%\\])*",'
# shellcheck disable=SC2016 # the backticks belong to the pattern
only_values='(Error|Fatal)\([^"`(]*,[^"`]*\)$'
wordless="$receiver($format_without_words|$only_values)"

declare -A allowed
while read -r count file; do
  [ "$count" = '#' ] || allowed[$file]=$count
done <scripts/wordless.txt

counts=$(git grep --untracked -cP "$wordless" -- '*_test.go')
failed=0
while IFS=: read -r file count; do
  [ "$count" -gt "${allowed[$file]:-0}" ] || continue
  grep -HnP "$wordless" "$file" >&2
  echo "$file: $((count - ${allowed[$file]:-0})) of these failure messages are new: say in words what the test got, and what it wanted" >&2
  failed=1
done <<<"$counts"
exit $failed
