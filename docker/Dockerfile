# Parley's images, built from the repository root. BuildKit is not required.
#   docker build -f docker/Dockerfile -t parley .                          all programs
#   docker build -f docker/Dockerfile -t parley-client --target client .   the client
FROM debian:bookworm-slim AS build
COPY docker/packages.txt docker/install-packages.sh /src/docker/
RUN sh /src/docker/install-packages.sh --without-tests
COPY . /src
WORKDIR /src
RUN cmake --preset release -DPARLEY_TESTS=OFF -DPARLEY_BENCH=OFF \
 && cmake --build --preset release \
 && strip build/release/bin/parley build/release/bin/parley-server build/release/bin/parley-client

# /runs, /data and the examples are links into /parley, so that one --data-root covers them.
FROM debian:bookworm-slim AS programs
RUN apt-get update \
 && apt-get install -y --no-install-recommends \
    libgrpc++1.51 libgrpc29 libprotobuf32 libabsl20220623 libxxhash0 zlib1g libssl3 libstdc++6 \
    libcpp-httplib0.11 libprometheus-cpp-core1.0 libjpeg62-turbo libpng16-16 libutf8proc2 openssl tzdata \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --gid 1000 parley && useradd --uid 1000 --gid 1000 --create-home parley \
 && install -d -o parley -g parley -m 1777 /parley/runs /parley/data /state \
 && ln -s /parley/runs /parley/data / \
 && mkdir /usr/share/parley && ln -s /parley/examples /usr/share/parley
COPY --from=build /src/build/release/bin/parley /src/build/release/bin/parley-server \
  /src/build/release/bin/parley-client /usr/local/bin/
COPY docker/entrypoint.sh docker/prepare.sh docker/site.sh /usr/share/parley/
COPY docker/config /usr/share/parley/config
COPY examples /parley/examples
ENTRYPOINT ["sh", "/usr/share/parley/entrypoint.sh"]

# The client, parley for `approve` and `certs request`, and only what they and the scripts need.
# The last three libraries are for an ONNX Runtime that a site mounts.
FROM programs AS gathered
RUN mkdir /client \
 && for program in /usr/local/bin/parley-client /usr/local/bin/parley /bin/sh /usr/bin/id \
      /usr/bin/stat /usr/bin/setpriv /usr/bin/mkdir /usr/bin/mv /usr/bin/chown /usr/bin/sed; do \
      echo "$program"; ldd "$program" | grep -o '/[^ ]*'; \
    done | sort -u | xargs cp --parents -L -t /client \
 && cp --parents -L -t /client /lib/*/libdl.so.2 /lib/*/libpthread.so.0 /lib/*/librt.so.1 \
 && cp -a --parents /etc/passwd /etc/group /etc/nsswitch.conf /tmp /data /state /parley/data \
    /parley/examples/data /usr/share/parley /usr/share/zoneinfo /client

FROM scratch AS client
COPY --from=gathered /client /
WORKDIR /state
ENTRYPOINT ["sh", "/usr/share/parley/entrypoint.sh", "parley-client"]
CMD ["--help"]

# Last, as it is what is made by default.
FROM programs
WORKDIR /data
CMD ["parley", "--help"]
