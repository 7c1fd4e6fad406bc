#!/bin/sh
# Manages the certificates of a deployment in ./certificates, with `parley certs`.
#
#   prepare.sh [NAME[,HOST]...]...  creates the authority and each NAME's certificate if they
#                                   are missing, and renews all that expire soon
#   prepare.sh --certs COMMAND...   runs `parley certs COMMAND...` on the authority
#   prepare.sh --invite NAME...     runs `parley invite NAME...` for the address SERVER
#
# The authority is in certificates/authority. The first two forms then update
# certificates/NAME, which holds all that NAME needs: ca.pem, cert.pem, key.pem, crl.pem and NAME.kit.
# The name "coordinator" gets the live page's tokens instead of a kit. Renewals keep the keys.
#
# A new kit has the address SERVER, by default the first of NAMES with the port of LISTEN.
# The folders in FOLDERS are created too, and "config" gets the default policy and site file.
# Everything belongs to the owner of the working folder.
set -eu

authority=certificates/authority

fail() { echo "prepare.sh: $*" >&2; exit 1; }
warn() { echo "prepare.sh: warning: $*" >&2; }
certs() { parley certs "$@" --dir "$authority"; }

# Prints "NAME ROLE" for each certificate that is not revoked. An unknown role is "-".
holders() {
  table=$(certs list)
  echo "$table" | awk 'NR > 1 && $2 != "authority" && $5 != "revoked" {print $1, $2}'
}

# Fails with a message unless $1 can be the name of a folder in certificates.
check_name() {
  case $1 in
    '' | [.-]* | *[!A-Za-z0-9._-]* | authority | ca | crl)
      echo "prepare.sh: \"$1\" gets no folder: use only letters, digits and . _ -, begin with a" \
        "letter or digit, and avoid the reserved names authority, ca and crl" >&2
      return 1 ;;
  esac
}

role_for() { if [ "$1" = coordinator ]; then echo coordinator; else echo client; fi; }

# Copies $1 to $2 atomically, since running programs reread these files.
publish() {
  cmp -s "$1" "$2" || { cp "$1" "$2.new"; mv "$2.new" "$2"; }
}

# Succeeds if certificates/$1 has a certificate that another authority has issued.
is_foreign() {
  [ -f "certificates/$1/cert.pem" ] && ! cmp -s "certificates/$1/cert.pem" "$authority/$1.pem" &&
    ! openssl verify -no_check_time -CAfile "$authority/ca.pem" "certificates/$1/cert.pem" \
      >/dev/null 2>&1
}

# Version 0.2 made an authority that fails strict verification, with its key in key.pem. A new
# authority succeeds it, and both are trusted. Each step can be repeated after an interruption.
upgrade_authority() {
  grep -qs 'PRIVATE KEY' "$authority/key.pem" || return 0
  echo "upgrading the authority of version 0.2; its certificates stay valid"
  [ -f "$authority/ca.key" ] || publish "$authority/key.pem" "$authority/ca.key"
  certs renew ca >/dev/null
  rm "$authority/key.pem"  # ca.key now has both keys
}

# Registers the certificates of version 0.2, so that they can be revoked, and reissues them.
adopt_certificates() {
  for file in certificates/*/cert.pem; do
    name=${file#certificates/} name=${name%/cert.pem}
    [ -f "$file" ] && [ ! -f "$authority/$name.pem" ] && ! is_foreign "$name" || continue
    key=certificates/$name/key.pem
    [ ! -f "$key" ] || [ -f "$authority/$name.key" ] || publish "$key" "$authority/$name.key"
    publish "$file" "$authority/$name.pem"
  done
  list=$(holders)
  for name in $(echo "$list" | awk '$2 == "-" {print $1}'); do
    certs renew "$name" --reuse-key --role "$(role_for "$name")" --valid 365d
  done
}

# Takes NAME[,HOST]... and issues the certificate if it is missing or its hosts have changed.
provide() {
  name=${1%%,*}
  check_name "$name" || exit 2
  if is_foreign "$name"; then
    warn "certificates/$name is from another authority: keep its files, including crl.pem, current"
    return
  fi
  hosts=$(echo "$1" | tr ', ' '\n\n' | sed '/^$/d')
  wanted=$(echo "$hosts" | sed -E 's/^([0-9.]+|.*:.*)$/IP:\1/; t; s/^/DNS:/' | paste -sd ,)
  set -f  # A host may be *.example.
  set -- $(echo "$hosts" | sed '1d; s/^/--san=/')
  set +f
  if [ ! -f "$authority/$name.pem" ]; then
    certs add "$name" --role "$(role_for "$name")" "$@"
  elif ! holders | cut -d ' ' -f 1 | grep -qxF "$name"; then
    warn "$name stays revoked; the command \`certs add $name\` admits it again, with a new key"
    return
  elif [ $# -gt 0 ] && [ "$(cat "certificates/$name/names" 2>/dev/null)" != "$wanted" ]; then
    certs renew "$name" --reuse-key "$@"
  else
    return 0
  fi
  mkdir -p "certificates/$name"
  echo "$wanted" >"certificates/$name/names"
}

# Updates the folder of name $1, whose role is $2.
distribute() {
  from=$authority/$1 to=certificates/$1
  check_name "$1" && ! is_foreign "$1" || return 0
  # An invited member fetches its own files.
  [ ! -f "$from.invitation" ] || [ -d "$to" ] || return 0
  mkdir -p "$to"
  publish "$authority/crl.pem" "$to/crl.pem"
  if [ "$2" != coordinator ]; then
    if [ ! -f "$from.kit" ]; then
      certs kit "$1" --address "$server" >/dev/null
    elif ! cmp -s "$from.pem" "$to/cert.pem" || ! cmp -s "$authority/ca.pem" "$to/ca.pem"; then
      certs kit "$1" >/dev/null
    fi
    publish "$from.kit" "$to/$1.kit"
  fi
  if [ -f "$to/key.pem" ] && ! cmp -s "$from.key" "$to/key.pem"; then
    key=$(parley certs fingerprint "$to/key.pem") key=${key%% *}
    certified=$(parley certs fingerprint "$from.pem")
    if [ "$key" != "${certified%% *}" ]; then
      mkdir -p "$authority/replaced"
      mv "$to/key.pem" "$authority/replaced/$1.${key#sha256:}.key"
    fi
  fi
  [ -f "$to/key.pem" ] || [ ! -f "$from.key" ] || publish "$from.key" "$to/key.pem"
  publish "$authority/ca.pem" "$to/ca.pem"
  cmp -s "$from.pem" "$to/cert.pem" || echo "updating $to"
  publish "$from.pem" "$to/cert.pem"
}

make_tokens() {
  [ -d certificates/coordinator ] && [ ! -e certificates/coordinator/tokens ] || return 0
  openssl rand -hex 16 >certificates/coordinator/tokens.new
  mv certificates/coordinator/tokens.new certificates/coordinator/tokens
  echo "the live page's password is in certificates/coordinator/tokens"
}

if ! command -v parley >/dev/null; then
  docker image inspect parley >/dev/null 2>&1 ||
    fail "this script needs the program parley in PATH, or the Docker image parley"
  exec docker run --rm --network none -v "$PWD:/here" -w /here -e FOLDERS -e NAMES -e LISTEN \
    -e SERVER --entrypoint sh parley /usr/share/parley/prepare.sh "$@"
fi

# Docker would create the folders that it mounts, but as root.
for folder in ${FOLDERS-}; do
  [ -d "$folder" ] || { mkdir "$folder"; chown --reference=. "$folder"; }
  [ "$folder" = config ] || continue
  for file in policy.textproto site.textproto; do
    [ ! -e "config/$file" ] || continue
    cp "$(dirname "$0")/config/$file" config
    chown --reference=. "config/$file"
  done
done

host=$(echo "${NAMES-} localhost" | tr , ' ' | awk '{print $1 ~ /:/ ? "[" $1 "]" : $1}')
port=$(echo "${LISTEN-}" | sed 's/.*://')
server=${SERVER:-$host:${port:-7070}}

umask 077
mkdir -p certificates
exec 9<certificates
flock 9
trap 'chown -R --reference=. certificates' EXIT
trap 'exit 1' HUP INT TERM

if [ "${1-}" = --invite ]; then
  shift
  case " $* " in *" --address"[\ =]*) ;; *) set -- --address "$server" "$@" ;; esac
  parley invite --dir "$authority" "$@"
  exit
fi

upgrade_authority
if [ ! -f "$authority/ca.key" ] && ls certificates/*/cert.pem >/dev/null 2>&1; then
  # The authority is kept elsewhere. A second one would lock out every site.
  for names; do
    [ -f "certificates/${names%%,*}/cert.pem" ] ||
      fail "$authority/ca.key is missing; restore it, or run this command where the authority is"
  done
  warn "$authority/ca.key is not here, so nothing is renewed and crl.pem is not updated"
  make_tokens
  exit
fi
[ -f "$authority/ca.key" ] || certs init
# Without the list, the next revocation would readmit everyone who was revoked before.
[ -f "$authority/crl.pem" ] ||
  fail "$authority/crl.pem is missing; restore it from certificates/coordinator/crl.pem"
adopt_certificates

code=0
if [ "${1-}" = --certs ]; then
  shift
  case ${1:---help} in
    -* | fingerprint | request) parley certs "$@" || code=$? ;;
    sign)
      output=$(certs "$@") || code=$?
      echo "$output" | sed '/^for a kit, run:/d' ;;  # The kit is written below.
    revoke)  # The command waits for the coordinator, which reads a copy of the list.
      certs "$@" &
      while kill -0 $! 2>/dev/null; do
        [ ! -d certificates/coordinator ] || is_foreign coordinator ||
          publish "$authority/crl.pem" certificates/coordinator/crl.pem
        sleep 0.2
      done
      wait $! || code=$? ;;
    *) certs "$@" || code=$? ;;
  esac
  # A new certificate lacks the old one's hosts until `provide` adds them again.
  case ${1-} in add | sign)
    for file in certificates/*/names; do
      name=${file#certificates/} name=${name%/names}
      cmp -s "$authority/$name.pem" "certificates/$name/cert.pem" || rm -f "$file"
    done
  esac
else
  certs renew --all --reuse-key || code=$?
  for names; do provide "$names"; done
fi
list=$(holders)
echo "$list" | while read -r name role; do
  [ -z "$name" ] || distribute "$name" "$role"
done
make_tokens
exit $code
