# build.py adds the directories and the navigation to these settings.
site_name: Cairn
site_description: The manual of Cairn, an event store replicated with Raft
use_directory_urls: false # docs/recovery.md#lost-a-disk becomes recovery.html#lost-a-disk
theme:
  name: material
  font: false # the default fonts come from another host
  icon: {logo: material/layers-triple}
  favicon: assets/icon.svg
  features: [navigation.sections, navigation.top]
  palette:
  - media: "(prefers-color-scheme: light)"
    scheme: default
    primary: blue grey
    accent: teal
    toggle: {icon: material/weather-night, name: Switch to dark mode}
  - media: "(prefers-color-scheme: dark)"
    scheme: slate
    primary: blue grey
    accent: teal
    toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [assets/site.css]
plugins: [search]
markdown_extensions:
- sane_lists
- tables
- pymdownx.highlight
- pymdownx.superfences
- toc:
    permalink: true
    slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub
