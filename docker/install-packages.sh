#!/bin/sh
# Installs the Debian packages of docker/packages.txt that are not there yet.
# Says what it installs before it does; does nothing where all is there.
#
#   install-packages.sh                   those before the heading "# Servers"
#   install-packages.sh --with-servers    all; the web servers are not left running
#   install-packages.sh --without-tests   those before the heading "# Tests"
set -eu
list=$(dirname "$0")/packages.txt
case "${1-}" in
  --with-servers) until= ;;
  --without-tests) until='/^# Tests/,$d' ;;
  *) until='/^# Servers/,$d' ;;
esac
wanted=$(sed "$until; s/#.*//" "$list" | tr -s ' \n' ' ')

missing=
for package in $wanted; do
  state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
  [ "$state" = installed ] || missing="$missing $package"
done
[ -n "$missing" ] || exit 0

by_hand() {
  echo "$1 Install these packages manually, then run this again:" >&2
  echo "  apt-get install --no-install-recommends$missing" >&2
  exit 1
}
command -v apt-get >/dev/null 2>&1 || by_hand "apt-get was not found; Parley builds on Debian 12."
as_root=
if [ "$(id -u)" -ne 0 ]; then
  command -v sudo >/dev/null 2>&1 || by_hand "Installing packages requires root, and sudo was not found."
  as_root=sudo
fi
echo "Installing with apt:$missing"
# The tests need only promtool, but its package would also start a server.
case "$missing " in *" prometheus "*)
  echo "Masking prometheus.service; to use it, run: systemctl unmask prometheus"
  $as_root mkdir -p /etc/systemd/system
  $as_root ln -s /dev/null /etc/systemd/system/prometheus.service 2>/dev/null || true
esac
export DEBIAN_FRONTEND=noninteractive
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if ! { $as_root apt-get update && $as_root apt-get install -y \
    --no-install-recommends $missing; } >"$log" 2>&1 </dev/null; then
  tail -n 20 "$log" >&2
  by_hand "apt-get failed (its last lines are above)."
fi
# Debian starts these servers when it installs them. The tests start their own.
for package in $missing; do
  case $package in nginx | haproxy)
    $as_root systemctl disable --now "$package" >/dev/null 2>&1 ||
      $as_root service "$package" stop >/dev/null 2>&1 || true ;;
  esac
done
