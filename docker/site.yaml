# One client for a coordinator on another host. Save this file as compose.yaml in
# its own folder, next to a .env file with four lines:
#
#   COORDINATOR=coordinator.example:7070
#   NAME=site-1
#   FOLDER=/srv/visits
#   DATA=csv:/data/visits.csv,target=outcome
#
# FOLDER is mounted read-only at /data in the container. See docs/containers.md for
# how to get a certificate, check the setup and approve runs. With SELinux, the option
# z makes Docker label a mounted folder, also FOLDER, for containers.
services:
  prepare:  # creates the site file, a key and a certificate request if needed, then exits
    image: parley-client
    entrypoint: [sh, /usr/share/parley/site.sh, --prepare]
    environment: &environment
      NAME: ${NAME:?NAME is missing in .env}
    working_dir: /here
    volumes: [".:/here:z"]
    network_mode: none

  client:
    image: parley-client
    entrypoint:  # so that `docker-compose run --rm client --check` has the same flags
      - sh
      - /usr/share/parley/site.sh
      - --server=${COORDINATOR:?COORDINATOR is missing in .env}
      - --data=${DATA:?DATA is missing in .env}
      - --data-root=/data
      - --site=/config/site.textproto
      - --state=/state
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

volumes:
  state:
