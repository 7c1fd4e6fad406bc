#!/bin/sh
# Holds the given manifests against the schemas of Kubernetes' API, with
# kubernetes-validate from PyPI.
set -eu
kubernetes-validate --strict "$@"
