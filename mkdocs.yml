# The manual as a searchable site: `mkdocs serve`, or `mkdocs build` for build/site.
# Neither building nor viewing it uses the network. See "Documentation" in CONTRIBUTING.md.
site_name: Parley
site_description: Federated learning across many machines, without moving their data
site_dir: build/site
strict: true
use_directory_urls: false  # The pages also open as files, although search needs a server.

theme:
  name: material
  font: false  # The theme's fonts would come from another host.
  features:
    - navigation.tabs
    - search.highlight
  palette:
    primary: blue grey
    accent: blue

extra:
  generator: false
extra_css:
  - site.css

hooks:
  - docs/site_hook.py

plugins:
  - search:
      separator: '[\s\-.,:;=(){}\[\]"`/]+'  # Finds clip_norm in privacy.dp.clip_norm.

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true

nav:
  - Home: README.md
  - Start:
      - getting-started.md
      - first-experiment.md
      - first-gossip.md
      - containers.md
      - consortium.md
      - troubleshooting.md
  - Research:
      - local-gd.md
      - decentralization.md
      - studies.md
      - gossip-diagnostics.md
      - uncertainty.md
  - Uses:
      - hospital-study.md
      - pytorch.md
      - flower.md
  - Training:
      - run-files.md
      - gossip.md
      - choosing.md
      - language-models.md
      - own-code.md
      - slow-links.md
      - best-round.md
      - final-model.md
      - personal-models.md
      - faulty-clients.md
      - fleets.md
  - Data and statistics:
      - data.md
      - table-files.md
      - databases.md
      - columns.md
      - describe.md
      - fits.md
      - trees.md
      - validation.md
      - predictions.md
      - treatment-effects.md
      - r-and-python.md
  - Privacy:
      - privacy.md
      - secure-sum.md
      - differential-privacy.md
      - disclosure.md
      - site-admin.md
      - study-plans.md
      - site-page.md
  - Operating:
      - queue.md
      - monitoring.md
      - upkeep.md
      - security.md
      - service.md
      - standby.md
      - proxies.md
      - packages.md
      - by-hand.md
  - Reference:
      - commands.md
      - run-file-reference.md
      - combinations.md
      - formulas.md
      - expressions.md
      - dates.md
      - limits.md
      - performance.md
      - design.md
      - glossary.md
