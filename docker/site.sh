#!/bin/sh
# The two jobs of site.yaml, whose variables it reads.
#
#   site.sh --prepare   in the site's folder, creates config/site.textproto if it is missing, and
#                       a key and a certificate request unless the site has a certificate or an
#                       invitation
#   site.sh FLAG...     starts parley-client, with the invitation or else with the credentials
#                       in /certificates
set -eu

invited=${PARLEY_INVITATION:+yes}
[ -n "$invited" ] || : "${NAME:?set INVITATION in .env, or else COORDINATOR and NAME}"

if [ "${1-}" = --prepare ]; then
  mkdir -p config
  umask 077
  mkdir -p certificates
  cd certificates
  trap 'chown -R --reference=.. . ../config' EXIT
  trap 'exit 1' HUP INT TERM
  site=../config/site.textproto
  if [ ! -e $site ]; then
    (umask 022; sed 's/^# approval/approval/' /usr/share/parley/config/site.textproto >$site.new)
    mv $site.new $site
    echo "wrote config/site.textproto, this site's limits; each run needs your approval"
  fi
  if [ -z "$invited" ] && [ ! -f "$NAME.kit" ] && [ ! -f cert.pem ]; then
    echo "certificates/$NAME.kit is missing, so this site needs a certificate. In certificates/:"
    parley certs request "$NAME"
  fi
  exit
fi

[ -z "${PEER_HOST-}${PEER_PORT-}" ] || set -- "$@" --peer-listen=0.0.0.0:7071 \
  --peer-address="${PEER_HOST:?it is missing in .env}:${PEER_PORT:?it is missing in .env}"

site=/config/site.textproto
if [ -n "$invited" ]; then
  [ "${1-}" != --check ] || { shift; check=--no-start; }
  exec sh /usr/share/parley/entrypoint.sh parley join --dir=/state --data="$DATA" --site-file=$site \
    ${check-} -- --data-root=/data --http= "$@"
fi

set -- --server="${COORDINATOR:?it is missing in .env}" --data="$DATA" \
  --data-root=/data --site-file=$site --state=/state "$@"
from=/certificates
if [ -f "$from/$NAME.kit" ]; then
  set -- --kit="$from/$NAME.kit" "$@"
elif [ -f $from/cert.pem ]; then
  set -- --tls-ca=$from/ca.pem --tls-cert=$from/cert.pem --tls-key=$from/key.pem "$@"
else
  echo "certificates/$NAME.kit is missing: send certificates/$NAME.csr to the coordinator's" \
    "operator, and copy the files that you get back into certificates/" >&2
  exit 1
fi
if [ -f $from/crl.pem ]; then
  set -- --tls-crl=$from/crl.pem "$@"
else
  echo "warning: certificates/crl.pem is missing, so revocations are not checked" >&2
fi
exec sh /usr/share/parley/entrypoint.sh parley-client --name="$NAME" "$@"
