# shellcheck shell=sh disable=SC2154
# dhcpcd reads this file as a hook, and sets the variables. Started for all interfaces, it would ask for a lease on those of Arctic's services.
# It waits for its hooks, so the request to leave the interface runs in the background.
case "$reason $interface" in
  "PREINIT svc_"???????????) dhcpcd --exit "$interface" </dev/null >/dev/null 2>&1 & ;;
esac
