#!/usr/bin/env bash
# Appends and reads with the Go client, through the CLI, and prints the time after each success.
# Each command is a new client, so it needs all addresses. Usage: client.sh CAIRN URL URL URL
set -euo pipefail
trap 'echo failed' ERR
cairn=("$1" --node "$2" --node "$3" --node "$4")
for i in $(seq 3000); do
  "${cairn[@]}" append "go-$i" --type Probed --data "$(printf '{"text":"%020000d"}' 0)" >/dev/null
  "${cairn[@]}" read "go-$i" >/dev/null
  date +%s.%N
  sleep 0.5
done
