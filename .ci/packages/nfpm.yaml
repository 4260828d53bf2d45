# The contents of the .deb and the .rpm. The script build creates dist and sets the variables.
name: stint
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${ARCH}
maintainer: Stint <stint-limiter@users.noreply.github.com>
description: |-
  Distributed rate limiter for HTTP APIs
  Stint decides which requests an API serves. All nodes share their counters,
  in memory, without a database.
homepage: https://github.com/stint-limiter/stint
license: Apache-2.0
section: net

contents:
  - { dst: /etc/stint, type: dir }
  - { src: dist/stint, dst: /usr/bin/stint }
  - { src: dist/stint.service, dst: /usr/lib/systemd/system/stint.service }
  - { src: dist/stint.yaml, dst: /etc/stint/stint.yaml, type: config|noreplace }
  - { src: dist/policy.yaml, dst: /etc/stint/policy.yaml, type: config|noreplace }
  - { src: dist/man/*.gz, dst: /usr/share/man/man1 }
  - { src: dist/completions/stint.bash, dst: /usr/share/bash-completion/completions/stint }
  - { src: dist/completions/stint.fish, dst: /usr/share/fish/vendor_completions.d/stint.fish }
  - { src: dist/completions/stint.zsh, dst: /usr/share/zsh/vendor-completions/_stint, packager: deb }
  - { src: dist/completions/stint.zsh, dst: /usr/share/zsh/site-functions/_stint, packager: rpm }
  - { src: dist/LICENSES, dst: /usr/share/doc/stint/copyright, packager: deb }
  - { src: dist/LICENSES, dst: /usr/share/licenses/stint/LICENSES, type: license, packager: rpm }

scripts:
  postinstall: packages/installed.sh
  preremove: packages/removing.sh
  postremove: packages/removed.sh

rpm: { buildhost: localhost }
overrides:
  deb: { depends: [passwd] }
  rpm: { depends: [shadow-utils] }
