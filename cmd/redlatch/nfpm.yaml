# The Debian package. scripts/packages.sh sets the variables, and runs nfpm in the directory with the files.
name: redlatch
arch: ${ARCH}
version: ${VERSION}
section: admin
priority: optional
maintainer: The redlatch authors <https://github.com/redlatch/redlatch>
homepage: https://github.com/redlatch/redlatch
description: |
  run commands under distributed locks on Redis
  redlatch runs a command on one machine at a time, or on a few, and makes sure
  that the command does not outlive its lock. It also inspects and revokes locks.
contents:
  - src: bin/redlatch
    dst: /usr/bin/redlatch
  - src: share
    dst: /usr/share
    type: tree
