#!/bin/sh
# Runs a container's command as the owner of the working folder, or as user 1000
# if that is root. The command keeps one root capability, CAP_DAC_OVERRIDE, so
# that it can open mounted files such as keys that only their owner may read.
# Under any other user (docker run --user), the command runs unchanged.
set -eu
[ "$(id -u)" -eq 0 ] || exec "$@"
user=$(stat -c %u .)
[ "$user" -ne 0 ] || user=1000
right=-all,+dac_override
# Without the securebit access(2) would ignore the capability.
exec setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs \
  --securebits +no_setuid_fixup \
  --inh-caps "$right" --ambient-caps "$right" --bounding-set "$right" "$@"
