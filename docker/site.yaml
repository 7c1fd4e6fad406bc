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
services:
  prepare:  # creates the site file and, without an invitation, a certificate request
    image: parley-client
    entrypoint: [sh, /usr/share/parley/site.sh, --prepare]
    environment: &environment
      PARLEY_INVITATION: ${INVITATION:-}
      COORDINATOR: ${COORDINATOR:-}
      NAME: ${NAME:-}
      DATA: ${DATA:?DATA is missing in .env}
    working_dir: /here
    volumes: [".:/here:z"]
    network_mode: none

  client:
    image: parley-client
    entrypoint: [sh, /usr/share/parley/site.sh]
    environment: *environment
    volumes:
      - ${FOLDER:?FOLDER is missing in .env}:/data:ro,z
      - ./config:/config:ro,z
      - ./certificates:/certificates:ro,z
      - state:/state
    depends_on:
      prepare: {condition: service_completed_successfully}
    restart: unless-stopped
    stop_grace_period: 1m
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    cap_add: [DAC_OVERRIDE, SETGID, SETPCAP, SETUID]  # the entrypoint keeps only the first
    logging: {driver: json-file, options: {max-size: 20m, max-file: "5"}}

  pin:  # docker-compose run --rm pin, to pin the other sites' keys in config/site.textproto
    image: parley-client
    entrypoint: [sh, /usr/share/parley/entrypoint.sh, parley, pin, /state]
    working_dir: /config
    volumes: ["./config:/config:z", "state:/state:ro"]
    profiles: [tools]

volumes:
  state:
