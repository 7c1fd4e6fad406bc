# One client for a coordinator on another host. Save this file as compose.yaml in
# its own folder, next to a .env file with three lines:
#
#   INVITATION=parley://site-1@coordinator.example:7070/site/...
#   FOLDER=/srv/visits
#   DATA=csv:/data/visits.csv,target=outcome
#
# FOLDER is mounted read-only at /data in the container. See docs/containers.md for
# how to get the invitation and approve runs. A site whose credentials are files in
# certificates/ sets COORDINATOR and NAME in place of INVITATION. With SELinux, the
# option z makes Docker label a mounted folder, also FOLDER, for containers.
#
# The coordinator relays gossip. For direct links, also set PEER_HOST to a name by
# which the other sites reach this host, and PEER_PORT to a port to publish.
services:
  prepare:  # creates the site file and, without an invitation, a certificate request
    image: ${PARLEY_IMAGE:-parley-client}
    entrypoint: [sh, /usr/share/parley/site.sh, --prepare]
    environment: &environment
      PARLEY_INVITATION: ${INVITATION:-}
      COORDINATOR: ${COORDINATOR:-}
      NAME: ${NAME:-}
      PEER_HOST: ${PEER_HOST:-}
      PEER_PORT: ${PEER_PORT:-}
      DATA: ${DATA:?DATA is missing in .env}
    working_dir: /here
    volumes: [".:/here:z"]
    network_mode: none

  client:
    image: ${PARLEY_IMAGE:-parley-client}
    entrypoint: [sh, /usr/share/parley/site.sh]
    working_dir: /state
    environment: *environment
    volumes:
      - ${FOLDER:?FOLDER is missing in .env}:/data:ro,z
      - ./config:/config:ro,z
      - ./certificates:/certificates:ro,z
      - state:/state
    ports: ["${PEER_PORT:-127.0.0.1:}:7071"]  # Without PEER_PORT, nothing listens there.
    depends_on:
      prepare: {condition: service_completed_successfully}
    restart: unless-stopped
    stop_grace_period: 1m
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    cap_add: [DAC_OVERRIDE, SETGID, SETPCAP, SETUID]  # the entrypoint keeps only the first
    logging: {driver: json-file, options: {max-size: 20m, max-file: "5"}}

  pin:  # docker-compose run --rm pin, to pin the other sites' keys
    image: ${PARLEY_IMAGE:-parley-client}
    entrypoint: [sh, /usr/share/parley/entrypoint.sh, parley, pin, /state]
    working_dir: /config
    volumes: ["./config:/config:ro,z", "state:/state"]
    profiles: [tools]

volumes:
  state:
