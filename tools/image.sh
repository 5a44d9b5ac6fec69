#!/bin/sh
# Packs a static program into an OCI image, with no daemon and no base image:
#
#   image.sh OUT.tar PROGRAM ARCH CERTIFICATES
#
# The image starts as deploy/Containerfile says. The archive is an OCI image layout, and also
# has the manifest.json that "docker load" reads.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
out=${1:?the archive} program=${2:?the program} arch=${3:?its architecture} certificates=${4:?root certificates}
version=$("$root/tools/version.sh")
epoch=${SOURCE_DATE_EPOCH:-0}
types=application/vnd.oci.image
umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

setting() { sed -n "s/^$1 //p" "$root/deploy/Containerfile"; }
digest() { sha256sum <"$stage/$1" | cut -d' ' -f1; }
pack() { tar --sort=name --numeric-owner --mtime="@$epoch" "$@"; }

# Stores a file under its digest, and prints the members of its descriptor.
blob() { # file, media type
	cp "$stage/$1" "$stage/image/blobs/sha256/$(digest "$1")"
	echo "\"mediaType\": \"$types.$2\", \"digest\": \"sha256:$(digest "$1")\", \"size\": $(wc -c <"$stage/$1")"
}

user=$(setting USER)
volume=$(setting VOLUME)
files=$stage/files
mkdir -p "$files$volume" "$stage/image/blobs/sha256"
install -m 755 "$program" "$files/stardust"
install -m 644 "$root/LICENSE" "$files/LICENSE"
install -m 644 -D "$certificates" "$files/etc/ssl/certs/ca-certificates.crt"
echo "stardust:x:$user::$volume:/sbin/nologin" >"$files/etc/passwd"
echo "stardust:x:${user#*:}:" >"$files/etc/group"
pack -C "$files" --owner=0 --group=0 -cf "$stage/layer" LICENSE etc stardust
pack -C "$files" --owner="${user%:*}" --group="${user#*:}" -rf "$stage/layer" "${volume#/}"
gzip -nk "$stage/layer"
layer=$(blob layer.gz layer.v1.tar+gzip)

cat >"$stage/config" <<END
{
  "created": "$(date -u -d "@$epoch" +%FT%TZ)", "os": "linux", "architecture": "$arch",
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest layer)"]},
  "history": [{"created_by": "tools/image.sh"}],
  "config": {
    "User": "$user", "Env": ["$(setting ENV)", "HOME=$volume"], "WorkingDir": "$volume", "Volumes": {"$volume": {}},
    "ExposedPorts": {"$(setting EXPOSE)/tcp": {}}, "StopSignal": "$(setting STOPSIGNAL)",
    "Entrypoint": $(setting ENTRYPOINT), "Cmd": $(setting CMD),
    "Labels": {"org.opencontainers.image.version": "$version", "org.opencontainers.image.licenses": "Apache-2.0"}
  }
}
END
config=$(blob config config.v1+json)

cat >"$stage/manifest" <<END
{"schemaVersion": 2, "mediaType": "$types.manifest.v1+json", "config": {$config}, "layers": [{$layer}]}
END
manifest=$(blob manifest manifest.v1+json)

cat >"$stage/image/index.json" <<END
{"schemaVersion": 2, "mediaType": "$types.index.v1+json", "manifests": [{
  $manifest,
  "platform": {"os": "linux", "architecture": "$arch"},
  "annotations": {"io.containerd.image.name": "localhost/stardust:$version", "org.opencontainers.image.ref.name": "localhost/stardust:$version"}
}]}
END
cat >"$stage/image/manifest.json" <<END
[{"Config": "blobs/sha256/$(digest config)", "Layers": ["blobs/sha256/$(digest layer.gz)"], "RepoTags": ["localhost/stardust:$version"]}]
END
echo '{"imageLayoutVersion": "1.0.0"}' >"$stage/image/oci-layout"
pack -C "$stage/image" --owner=0 --group=0 -cf - oci-layout index.json manifest.json blobs >"$out"
