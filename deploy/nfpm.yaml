# The .deb and the .rpm. tools/package.sh sets the variables, and runs nfpm where the files are.
name: stardust
version: ${VERSION}
arch: ${ARCH}
section: utils
maintainer: The Stardust authors
homepage: https://github.com/stardustdb/stardust
license: Apache-2.0
description: |
  Object database in one file, and a mirror of object storage
  Stardust keeps directories of files with their full history. It mounts them, and
  serves them over HTTP, WebDAV and S3.
depends: [ca-certificates] # for buckets over HTTPS
suggests: [fuse3]
scripts:
  postinstall: scripts/after-install.sh
  preremove: scripts/before-remove.sh
  postremove: scripts/after-remove.sh
umask: 0o022
rpm:
  buildhost: localhost
contents:
  - {src: stardust, dst: /usr/bin/stardust, file_info: {mode: 0o755}}
  - {src: stardust.service, dst: /usr/lib/systemd/system/stardust.service}
  - {src: man/*.1.gz, dst: /usr/share/man/man1/}
  - {src: completions/stardust.bash, dst: /usr/share/bash-completion/completions/stardust}
  - {src: completions/stardust.fish, dst: /usr/share/fish/vendor_completions.d/stardust.fish}
  - {src: completions/stardust.zsh, dst: /usr/share/zsh/vendor-completions/_stardust, packager: deb}
  - {src: completions/stardust.zsh, dst: /usr/share/zsh/site-functions/_stardust, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/stardust/copyright, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/stardust/LICENSE, packager: rpm, type: license}
