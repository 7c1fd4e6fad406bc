# Parley's images, built from the repository root. BuildKit is not required.
#   docker build -f docker/Dockerfile -t parley .                          all programs
#   docker build -f docker/Dockerfile -t parley-client --target client .   the client
#   docker build -f docker/Dockerfile -t parley-tables --target tables .   with DuckDB and all readers
# The programs are those of the portable archive, whose compilers run only on x86-64. So an
# image for arm64 is cross-compiled, which needs BuildKit: add --platform linux/arm64.
FROM --platform=linux/amd64 mambaorg/micromamba:2-debian12-slim AS build
USER root
ARG TARGETARCH
COPY packaging/conda /src/packaging/conda
RUN sh /src/packaging/conda/environment.sh build
COPY . /src
RUN /src/packaging/build archive $(if [ "$TARGETARCH" = arm64 ]; then echo arm64; fi) \
 && mkdir /opt/parley && tar -xf /src/build/packages/*.tar.gz -C /opt/parley --strip-components 1

# /runs, /data and the examples are links into /parley, so that one --data-root covers them.
FROM debian:bookworm-slim AS programs
RUN apt-get update \
 && apt-get install -y --no-install-recommends openssl tzdata \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --gid 1000 parley && useradd --uid 1000 --gid 1000 --create-home parley \
 && install -d -o parley -g parley -m 1777 /parley/runs /parley/data /state \
 && ln -s /parley/runs /parley/data / \
 && mkdir /usr/share/parley && ln -s /parley/examples /usr/share/parley
COPY --from=build /opt/parley /opt/parley
# This fails if the programs were compiled for another architecture.
RUN ln -s /opt/parley/bin/* /usr/local/bin && parley --version
COPY docker/entrypoint.sh docker/prepare.sh docker/site.sh /usr/share/parley/
COPY docker/config /usr/share/parley/config
COPY examples /parley/examples
ENTRYPOINT ["sh", "/usr/share/parley/entrypoint.sh"]

# For sites: the programs, and only what they and the scripts need. The libraries that are
# named here are for an ONNX Runtime that a site mounts.
FROM programs AS gathered
RUN mkdir /client \
 && for program in /opt/parley/bin/parley /bin/sh /usr/bin/id \
      /usr/bin/stat /usr/bin/setpriv /usr/bin/mkdir /usr/bin/mv /usr/bin/chown /usr/bin/sed; do \
      echo "$program"; ldd "$program" | grep -o '/[^ ]*'; \
    done | sort -u | grep -v ^/opt | xargs cp --parents -L -t /client \
 && cp --parents -L -t /client /lib/*/libdl.so.2 /lib/*/libpthread.so.0 /lib/*/librt.so.1 \
    /lib/*/libstdc++.so.6 /lib/*/libgcc_s.so.1 \
 && cp -a --parents /etc/passwd /etc/group /etc/nsswitch.conf /tmp /data /state /parley/data \
    /parley/examples/data /usr/share/parley /usr/share/zoneinfo /usr/lib/*/gconv \
    /opt/parley /usr/local/bin /client

FROM scratch AS client
COPY --from=gathered /client /
WORKDIR /state
ENTRYPOINT ["sh", "/usr/share/parley/entrypoint.sh", "parley-client"]
CMD ["--help"]

FROM programs AS tables
COPY python/pyproject.toml /tmp
RUN apt-get update && apt-get install -y --no-install-recommends postgresql-client python3-venv \
 && rm -rf /var/lib/apt/lists/* && python3 -m venv /opt/tables \
 && sed -n 's/^tables = .//p' /tmp/pyproject.toml | tr -d '],' | xargs /opt/tables/bin/pip install --no-cache-dir
ENV PARLEY_PYTHON=/opt/tables/bin/python
WORKDIR /data
CMD ["parley", "--help"]

# Last, as it is what is made by default.
FROM programs
WORKDIR /data
CMD ["parley", "--help"]
