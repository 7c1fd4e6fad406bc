#!/bin/sh
# Makes the base images where no registry can be reached: debian:bookworm-slim from
# Debian's packages, and one for building from this machine's micromamba, if it has
# one. Needs root, debootstrap, and this machine's apt mirror. Existing images are kept.
# The images trust the certificate authorities that this machine trusts, as a mirror may require.
set -eu
image=debian:bookworm-slim
docker info >/dev/null 2>&1 || { echo "Cannot connect to the Docker engine: start it first." >&2; exit 1; }

make_builder() {
  builder=mambaorg/micromamba:2-debian12-slim
  micromamba=$(command -v micromamba) || return 0
  docker image inspect "$builder" >/dev/null 2>&1 && return 0
  container=$(docker create "$image")
  docker cp -L "$micromamba" "$container:/usr/bin/micromamba"
  docker commit "$container" "$builder"
  docker rm "$container" >/dev/null
}

docker image inspect "$image" >/dev/null 2>&1 && { make_builder; exit; }
[ "$(id -u)" -eq 0 ] || { echo "Run this as root: debootstrap needs it." >&2; exit 1; }
command -v debootstrap >/dev/null 2>&1 || {
  echo "Installing with apt: debootstrap"
  apt-get install -y --no-install-recommends debootstrap >/dev/null
}

# The mirror that this machine's own apt uses for bookworm.
mirror=$(apt-get indextargets --format '$(SITE) $(CODENAME) $(COMPONENT)' \
  'Created-By: Packages' | awk '$2 == "bookworm" && $3 == "main" {print $1; exit}')
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
trap 'exit 1' HUP INT TERM
echo "Building $image with debootstrap from ${mirror:-its default mirror}"
debootstrap --variant=minbase --include=ca-certificates bookworm "$root" ${mirror:+"$mirror"} >"$root.log" 2>&1 || {
  tail -n 20 "$root.log" >&2; rm -f "$root.log"; exit 1; }
rm -f "$root.log"
rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/usr/share/doc "$root"/usr/share/man
cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs"
tar -C "$root" -c . | docker import --change 'CMD ["bash"]' - "$image"
make_builder
