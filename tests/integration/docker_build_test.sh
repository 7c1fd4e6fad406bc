#!/bin/sh
# Builds what a tag produces, and runs the programs of its images. Exit code 77,
# skipped, if no Docker engine answers.
set -eu
cd "$(dirname "$0")/../.."
docker info >/dev/null 2>&1 || { echo "skipped: no Docker engine answers"; exit 77; }
sh docker/base-image.sh
version=$(sed -n 's/^version = "\(.*\)"/\1/p' python/pyproject.toml)
packaging/build release "v$version"
(cd build/packages && sha256sum --check SHA256SUMS)
[ "$(stat -c %a build/packages/SHA256SUMS build/packages/*-image.tar.gz | uniq | wc -l)" -eq 1 ]
for image in parley parley-client parley-tables; do
  docker image rm "$image:$version"
  docker load -i "build/packages/$image-$version-image.tar.gz"
done
for image in parley parley-tables; do
  docker run --rm -i --network none "$image:$version" sh -s parley /parley/examples \
    <tests/package/gossip_and_fit.sh
done
docker run --rm --network none "parley-tables:$version" /opt/tables/bin/python -c 'import duckdb'
docker run --rm --network none "parley-client:$version" --version
