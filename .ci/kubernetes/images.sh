#!/usr/bin/env bash
# images.sh CHECKOUT COMMIT DIR NAME writes the nodes' images to DIR/images.tar, and the files of the
# released COMMIT to DIR/released. It also creates the image NAME:empty for the cluster's container.
set -euo pipefail
root=$1 commit=$2 dir=$3 name=$4
export CGO_ENABLED=0
# Kubernetes completes a short name with this registry, and Podman with another. Nothing is pulled or pushed.
repository=docker.io/stint-test

# stint_image SOURCE TAG builds an image with the source's own Dockerfile.
stint_image() {
  local context=$dir/context
  mkdir -p "$context/bin/data"
  touch "$context/bin/LICENSES"
  (cd "$1" && GOWORK=off go build -buildvcs=false -ldflags='-s -w' -o "$context/bin/stint" ./cmd/stint)
  docker build --quiet --tag "$repository/stint:$2" --file "$1/Dockerfile" "$context" > /dev/null
  rm -r "$context"
}

mkdir "$dir/released"
git -C "$root" archive "$commit" | tar -x -C "$dir/released"
stint_image "$root" current
stint_image "$dir/released" released
go build -buildvcs=false -ldflags='-s -w' -o "$dir/testpod" ./programs/testpod
tar -C "$dir" -c testpod | docker import -c 'ENTRYPOINT ["/testpod"]' -c 'USER 65534' - "$repository/pod:1" > /dev/null
images=("$repository"/{stint:current,stint:released,pod:1})
docker save --output "$dir/images.tar" "${images[@]}"
docker rmi "${images[@]}" > /dev/null

# The container gets its programs from the machine's /usr, so its image has little more than directories.
empty=$dir/empty
mkdir -p "$empty/"{usr,etc,tmp,run,root,var/lib,var/log}
chmod 1777 "$empty/tmp"
ln -s usr/{bin,sbin,lib,lib64} "$empty/"
ln -s /run "$empty/var/run"
cp -a /etc/{alternatives,os-release,protocols,ld.so.cache} "$empty/etc/"
echo root:x:0:0::/root:/bin/bash > "$empty/etc/passwd"
echo root:x:0: > "$empty/etc/group"
tar -C "$empty" -c . | docker import - "$name:empty" > /dev/null
