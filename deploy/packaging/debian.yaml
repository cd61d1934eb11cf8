# The Debian package, for nfpm.
name: cairn
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: database
maintainer: The Cairn authors <cairn@localhost>
description: |
  Replicated event store
  Programs append events over HTTP, and every node applies them in the same order.
  The package contains the command line and a service for a node. Configure the
  node in /etc/cairn/node.env, and start the service cairn-node. The manual is in
  /usr/share/doc/cairn/docs.
license: Apache-2.0
scripts:
  postinstall: ${SOURCE}/deploy/packaging/systemd/postinstall.sh
  preremove: ${SOURCE}/deploy/packaging/systemd/preremove.sh
  postremove: ${SOURCE}/deploy/packaging/systemd/postremove.sh
contents:
  - {src: "${BUILT}/cairn", dst: /usr/bin/cairn, file_info: {mode: 0755}}
  - {src: "${BUILT}/cairn-node", dst: /usr/bin/cairn-node, file_info: {mode: 0755}}
  - {src: "${SOURCE}/deploy/packaging/systemd/cairn-node.service", dst: /usr/lib/systemd/system/cairn-node.service, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/packaging/systemd/cairn-push@.service", dst: /usr/lib/systemd/system/cairn-push@.service, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/packaging/systemd/sysusers.conf", dst: /usr/lib/sysusers.d/cairn.conf, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/packaging/systemd/tmpfiles.conf", dst: /usr/lib/tmpfiles.d/cairn.conf, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/packaging/systemd/node.env", dst: /usr/share/cairn/node.env, file_info: {mode: 0644}} # postinstall.sh copies it
  - {dst: /etc/cairn, type: dir, file_info: {mode: 0755}}
  - {src: "${SOURCE}/deploy/packaging/systemd/needrestart.conf", dst: /etc/needrestart/conf.d/cairn.conf, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${WORK}/man/*.1", dst: /usr/share/man/man1, file_info: {mode: 0644}}
  - {src: "${WORK}/completions/cairn.bash", dst: /usr/share/bash-completion/completions/cairn, file_info: {mode: 0644}}
  - {src: "${WORK}/completions/cairn.zsh", dst: /usr/share/zsh/vendor-completions/_cairn, file_info: {mode: 0644}}
  - {src: "${WORK}/completions/cairn.fish", dst: /usr/share/fish/vendor_completions.d/cairn.fish, file_info: {mode: 0644}}
  - {src: "${SOURCE}/LICENSE", dst: /usr/share/doc/cairn/copyright, file_info: {mode: 0644}}
  - {src: "${WORK}/THIRD-PARTY-NOTICES", dst: /usr/share/doc/cairn/THIRD-PARTY-NOTICES, file_info: {mode: 0644}}
  - {src: "${WORK}/docs/*", dst: /usr/share/doc/cairn/docs, file_info: {mode: 0644}}
  - {src: "${WORK}/SECURITY.md", dst: /usr/share/doc/cairn/SECURITY.md, file_info: {mode: 0644}}
  - {src: "${WORK}/CHANGELOG.md", dst: /usr/share/doc/cairn/CHANGELOG.md, file_info: {mode: 0644}}
  - {src: "${WORK}/clients/python/README.md", dst: /usr/share/doc/cairn/clients/python/README.md, file_info: {mode: 0644}}
  - {src: "${WORK}/clients/typescript/README.md", dst: /usr/share/doc/cairn/clients/typescript/README.md, file_info: {mode: 0644}}
  - {src: "${WORK}/deploy/README.md", dst: /usr/share/doc/cairn/deploy/README.md, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/kubernetes.yaml", dst: /usr/share/doc/cairn/deploy/kubernetes.yaml, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/kubernetes-values.yaml", dst: /usr/share/doc/cairn/deploy/kubernetes-values.yaml, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/chart/", dst: /usr/share/doc/cairn/deploy/chart, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/push.yaml", dst: /usr/share/doc/cairn/deploy/push.yaml, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/haproxy.cfg", dst: /usr/share/doc/cairn/deploy/haproxy.cfg, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/nginx.conf", dst: /usr/share/doc/cairn/deploy/nginx.conf, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/monitoring/alerts.yaml", dst: /usr/share/doc/cairn/deploy/monitoring/alerts.yaml, file_info: {mode: 0644}}
  - {src: "${SOURCE}/deploy/monitoring/dashboard.json", dst: /usr/share/doc/cairn/deploy/monitoring/dashboard.json, file_info: {mode: 0644}}
