# The documentation as a website: `mkdocs build` writes it to build/site, and `mkdocs serve` shows it.
# This needs the Debian packages mkdocs and mkdocs-material. The navigation comes from docs/README.md.
site_name: brood
site_dir: build/site
strict: true
use_directory_urls: false
hooks: [build-aux/site_hooks.py]
theme:
  name: material
  font: false  # no requests to other sites
  features: [navigation.top, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
markdown_extensions:
  - pymdownx.superfences
  - toc: {permalink: true}
