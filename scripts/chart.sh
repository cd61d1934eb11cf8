#!/usr/bin/env bash
# Lints and renders the Helm chart, and checks that deploy/kubernetes.yaml is generated from it. With the argument "write",
# it regenerates that file instead. helm is taken from the PATH, or else installed into bin/: from conda-forge if
# micromamba exists, and otherwise from its Go module.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash

version=4.2.0
PATH=$PATH:$PWD/bin/helm/bin
if ! command -v helm >/dev/null; then
  if command -v micromamba >/dev/null; then
    make_environment bin/helm "kubernetes-helm=$version"
  else
    echo "chart: installing Helm from its Go module; the first compilation takes several minutes"
    go_install bin/helm "helm.sh/helm/v4/cmd/helm@v$version"
  fi
fi

manifest() {
  echo "# Three nodes without TLS or tokens, so every pod can read, erase and administer. See docs/kubernetes.md."
  echo "# Generated from deploy/chart and deploy/kubernetes-values.yaml by 'scripts/chart.sh write'."
  # Versions of Helm differ in their blank lines. The namespace is removed, so that kubectl chooses it, and so is the digest
  # of the pod template, which edits of the file would make wrong.
  helm template cairn deploy/chart --kube-version 1.34.0 --values deploy/kubernetes-values.yaml |
    sed '1d; /^# Source: /d; /^$/d; s/, namespace: "[^"]*"//; s/, annotations: {cairn[^}]*}//'
}

generated=$(manifest)
if [ "${1-}" = write ]; then
  echo "$generated" >deploy/kubernetes.yaml
  exit
fi
diff -u deploy/kubernetes.yaml - <<<"$generated" || { echo "chart: deploy/kubernetes.yaml is outdated: run 'scripts/chart.sh write'" >&2 && exit 1; }
helm lint --strict --quiet --kube-version 1.34.0 deploy/chart
cd deploy
# These are the Makefile's settings, so nothing is compiled twice.
CGO_ENABLED=0 go test -trimpath -gcflags=all=-dwarf=false -vet=off -ldflags=-s -count=1 -run '^TestChart'
