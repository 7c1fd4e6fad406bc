name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm-scm  # Debian 12 with git
      options: --init --privileged  # Some tests create network namespaces and mounts.
    env:  # The checkout belongs to the runner's user.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The linters and the choice of suites read the history.
      - uses: mamba-org/setup-micromamba@v2  # The suite `libraries` installs from conda-forge.
      - run: .ci/run
