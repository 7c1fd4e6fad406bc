#!/bin/sh
# prepare.sh NAME[,NAME]...: creates certificates/NAME for each argument, with
# ca.pem, cert.pem and key.pem for that container. Names after a comma are further
# host names or IP addresses for its certificate. The authority is created first,
# in certificates/authority. Existing files are kept, but a certificate from this
# script is reissued if its names have changed. Also creates the folders listed in
# FOLDERS. Everything belongs to the owner of the working folder.
set -eu

# Docker would make those that it mounts, as root's.
for folder in ${FOLDERS-}; do
  [ -d "$folder" ] || { mkdir "$folder"; chown --reference=. "$folder"; }
done

umask 077
mkdir -p certificates/authority
cd certificates
log=$(mktemp)
trap 'rm -f "$log"' EXIT

quietly() { "$@" >"$log" 2>&1 || { cat "$log" >&2; exit 1; }; }

new_key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
[ -f authority/ca.pem ] ||
  quietly openssl req -x509 $new_key -days 3650 -subj /CN=parley -keyout authority/key.pem \
    -out authority/ca.pem

for names; do
  name=${names%%,*}
  case $name in
    '' | *[!A-Za-z0-9._-]*) echo "invalid name \"$name\": use only letters, digits and . _ -" >&2; exit 2 ;;
  esac
  # As openssl wants them: DNS:a.example,IP:10.1.2.3
  wanted=$(echo "$names" | tr ', ' '\n\n' |
    sed -E '/^$/d; s/^([0-9.]+|.*:.*)$/IP:\1/; t; s/^/DNS:/' | paste -sd ,)
  if [ -f "$name/cert.pem" ]; then
    made_for=$(cat "$name/names" 2>/dev/null || echo "$wanted")
    [ "$made_for" != "$wanted" ] || continue
  fi
  echo "creating a certificate for $wanted in certificates/$name"
  mkdir -p "$name"
  cp authority/ca.pem "$name"
  echo "$wanted" >"$name/names"
  echo "subjectAltName=$wanted" >"$name/extensions"
  quietly openssl req $new_key -subj "/CN=$name" -keyout "$name/key.pem" -out "$name/request"
  quietly openssl x509 -req -in "$name/request" -CA authority/ca.pem -CAkey authority/key.pem \
    -CAcreateserial -days 3650 -extfile "$name/extensions" -out "$name/unfinished"
  mv "$name/unfinished" "$name/cert.pem"
  rm "$name/request" "$name/extensions"
done

cd ..
chown -R --reference=. certificates
