#!/bin/sh
# The guest's first process. /plan has three kinds of lines: the project's directory, that of the compiled tests, then the tests.
# Lines of TAP begin with a bar on the console, and are nested as tap nests the files that it runs.
export PATH=/usr/bin:/bin HOME=/root TAP_TIMEOUT=600 ARCTIC_LAB_RUNTIME=dist
busybox mkdir -p /proc /sys /sbin /run /tmp /var /etc
busybox mount -t proc proc /proc
busybox --install -s /bin
ln -s /bin/busybox /sbin/modprobe
ln -s /run /var/run
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /run
echo '127.0.0.1 localhost' >/etc/hosts
ip link set lo up
# busybox does not know that libcrc32c needs the first. The second has no device file until it is loaded.
modprobe -a crc32c_generic tun

{
  read -r project
  read -r ARCTIC_TEST_COMPILED
  export ARCTIC_TEST_COMPILED
  cd "$project" || exit
  while read -r file; do
    name="$file on Linux $(uname -r)"
    echo "|# Subtest: $name"
    begun=$(date +%s)
    verdict=ok
    timeout -s KILL $((TAP_TIMEOUT + 30)) node "$ARCTIC_TEST_COMPILED/${file%.ts}.js" </dev/null >/run/tap || verdict='not ok'
    sed 's/^/|    /' /run/tap
    echo "|$verdict 1 - $name # time=$(($(date +%s) - begun))000ms"
  done
  echo '|# finished'
} </plan
# Lets the console drain.
sleep 1
reboot -f
