#!/bin/sh
# Installs the Debian packages of docker/packages.txt that are not there yet.
# Says what it installs before it does; does nothing where all is there.
# The exit code is 3 if this system's packages do not serve, or need root.
#
#   install-packages.sh                   those before the heading "# Servers"
#   install-packages.sh --with-servers    all; the servers are not left running
#   install-packages.sh --without-tests   those before the heading "# Tests"
set -eu
list=$(dirname "$0")/packages.txt
case "${1-}" in
  --with-servers) until= ;;
  --without-tests) until='/^# Tests/,$d' ;;
  *) until='/^# Servers/,$d' ;;
esac
wanted=$(sed "$until; s/#.*//" "$list" | tr -s ' \n' ' ')

refuse() {
  echo "$1" >&2
  exit 3
}
command -v apt-get >/dev/null 2>&1 || refuse "This system does not have apt."
check_grpc() {  # check_grpc VERSION: it also stands for the age of CMake and the compiler
  dpkg --compare-versions "$1" ge 1.51 || refuse "apt has gRPC $1, and Parley needs 1.51 or newer."
}

missing=
for package in $wanted; do
  state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
  if [ "$state" != installed ]; then
    missing="$missing $package"
  elif [ "$package" = libgrpc++-dev ]; then
    check_grpc "$(dpkg-query -W -f '${Version}' "$package")"
  fi
done
[ -n "$missing" ] || exit 0

by_hand() {
  echo "$1 An administrator can install the missing packages with:" >&2
  refuse "  apt-get install --no-install-recommends$missing"
}
as_root=
if [ "$(id -u)" -ne 0 ]; then
  echo "Packages are missing, and apt needs root to install them:$missing"
  as_root=sudo
  sudo true 2>/dev/null || by_hand "sudo is not available."
fi
export DEBIAN_FRONTEND=noninteractive
log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap 'exit 1' HUP INT TERM
apt_get() {
  $as_root apt-get "$@" >"$log" 2>&1 </dev/null || {
    tail -n 20 "$log" >&2
    echo "apt-get $1 failed (its last lines are above)." >&2
    exit 1
  }
}

apt_get update
# One call for all packages, because each call reads all of apt's lists.
candidates=$(LC_ALL=C apt-cache policy $missing |
  awk '/^[^ ].*:$/ { name = $1 } $1 == "Candidate:" && $2 != "(none)" { print name, $2 }')
available=
for package in $missing; do
  version=$(echo "$candidates" | awk -v name="$package:" '$1 == name { print $2 }')
  if [ -n "$version" ]; then
    [ "$package" != libgrpc++-dev ] || check_grpc "$version"
    available="$available $package"
  elif sed '/^# Tests/,$d' "$list" | grep -qFx "$package"; then
    refuse "apt does not have $package."
  else
    echo "apt does not have $package, so the tests that need it cannot run."
  fi
done
missing=$available
[ -n "$missing" ] || exit 0

echo "Installing with apt:$missing"
# The tests need only promtool, but its package would also start a server.
case "$missing " in *" prometheus "*)
  echo "Masking prometheus.service; to use it, run: systemctl unmask prometheus"
  $as_root mkdir -p /etc/systemd/system
  $as_root ln -s /dev/null /etc/systemd/system/prometheus.service 2>/dev/null || true
esac
apt_get install -y --no-install-recommends $missing
# Debian starts these servers when it installs them. The tests start their own.
for package in $missing; do
  case $package in nginx | haproxy | postgresql)
    $as_root systemctl disable --now "$package" >/dev/null 2>&1 ||
      $as_root service "$package" stop >/dev/null 2>&1 || true ;;
  esac
done
