#!/bin/sh
# Holds docker/kubernetes.yaml against the schemas of Kubernetes' API, with
# kubernetes-validate from PyPI.
set -eu
kubernetes-validate --strict "$1"
