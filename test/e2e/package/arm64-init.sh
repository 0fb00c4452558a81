#!/bin/busybox sh
# The first process of the emulated arm64 machine. It is the entry; the exit and a server are network namespaces.
export PATH=/arctic/bin:/bin HOME=/root NO_COLOR=1
busybox mkdir -p /proc /sbin /tmp /etc /root
busybox mount -t proc proc /proc
busybox --install -s /bin
ln -s /bin/busybox /sbin/modprobe
mount -t devtmpfs devtmpfs /dev
echo '127.0.0.1 localhost' >/etc/hosts
depmod
modprobe -a crc32c_generic tun veth

unshare -n sleep 9999 &
exit=$!
unshare -n sleep 9999 &
server=$!
sleep 1
on() { host=$1; shift; nsenter -t "$host" -n -- "$@"; }
# plug DEVICE HOST NAME ADDRESS
plug() {
  ip link set "$1" name "$3"
  ip link set "$3" netns "$2"
  on "$2" sh -c "ip link set lo up; ip address add $4/24 dev $3; ip link set $3 up"
}
ip link add type veth
plug veth1 $exit wan0 10.91.2.2
plug veth0 1 wan0 10.91.2.1
ip link add type veth
plug veth0 $exit lan0 10.91.3.1
plug veth1 $server eth0 10.91.3.2
ip route add default via 10.91.2.2
# The server has no route to the entry, so only carried traffic is answered.
on $server httpd -h /bin

setup="arctic setup --yes --customer acme --license-root /root/licenses --parent-interface wan0"
on $exit env HOME=/exit DATA_DIR=/exit/data CONFIG_DIR=/exit/config $setup --name exit --first 2>&1 | cat
token=$(on $exit env HOME=/exit DATA_DIR=/exit/data CONFIG_DIR=/exit/config arctic peers invite | grep -o 'sec_.*')
$setup --name entry --join "$token" --dest-cidr 10.91.3.0/24 --prove 10.91.3.2:80 2>&1 | cat
timeout 20 wget -qO- http://10.91.3.2/busybox | cmp - /bin/busybox && echo 'TCP is carried'
ping -c 3 10.91.3.2 && echo 'ICMP is carried'
sleep 1
reboot -f
