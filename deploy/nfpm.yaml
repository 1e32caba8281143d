# The Debian package that make dist builds. deploy/dist sets the variables.
name: ringfort
arch: ${ARCH}
version: ${VERSION}
section: database
maintainer: Ringfort maintainers <ringfort@example.com>
homepage: https://github.com/ringfort/ringfort
license: Apache-2.0
description: |
  Distributed, sharded, strongly consistent key-value store.
  kvnode runs a node of a cluster, and kvctl is the command-line client.
depends: [adduser]
contents:
  - {src: "${FILES}/kvnode", dst: /usr/bin/kvnode, expand: true}
  - {src: "${FILES}/kvctl", dst: /usr/bin/kvctl, expand: true}
  - {src: "${FILES}/kvnode.service", dst: /usr/lib/systemd/system/kvnode.service, expand: true}
  - {src: "${FILES}/kvnode.yaml", dst: /etc/ringfort/kvnode.yaml, type: config|noreplace, expand: true}
  - {src: "${FILES}/kvctl.bash", dst: /usr/share/bash-completion/completions/kvctl, expand: true}
  - {src: "${FILES}/kvctl.zsh", dst: /usr/share/zsh/vendor-completions/_kvctl, expand: true}
  - {src: "${FILES}/kvctl.fish", dst: /usr/share/fish/vendor_completions.d/kvctl.fish, expand: true}
  - {src: "${FILES}/alerts.yaml", dst: /usr/share/ringfort/alerts.yaml, expand: true}
  - {src: "${FILES}/grafana.json", dst: /usr/share/ringfort/grafana.json, expand: true}
  - {src: "${FILES}/compose.yaml", dst: /usr/share/ringfort/compose.yaml, expand: true}
  - {src: "${FILES}/haproxy.cfg", dst: /usr/share/ringfort/haproxy.cfg, expand: true}
  - {src: "${FILES}/redis-migrate.py", dst: /usr/share/ringfort/redis-migrate.py, expand: true}
  - {src: "${FILES}/LICENSE", dst: /usr/share/doc/ringfort/copyright, expand: true}
  - {src: "${FILES}/THIRD-PARTY-LICENSES", dst: /usr/share/doc/ringfort/THIRD-PARTY-LICENSES, expand: true}
