#!/bin/sh
# Writes the plain manifests of deploy/kubernetes from the chart, into that folder or another one. make manifests runs it.
#
#   manifests.sh [FOLDER]
set -eu
here=$(dirname "$0")
for file in services.yaml statefulset.yaml disruption-budget.yaml network-policy.yaml; do
  text=$(helm template perdure "$here/perdure" --values "$here/plain.yaml" --show-only "templates/$file")
  {
    echo '# Generated from deploy/helm/perdure by "make manifests". In a checkout, edit the chart.'
    # kustomization.yaml chooses the version, so a label here could be wrong.
    printf '%s\n' "$text" | sed -e 1d -e '/^# Source: /d' -e '/^$/d' -e '/app.kubernetes.io\/version:/d'
  } >"${1:-$here/../kubernetes}/$file"
done
