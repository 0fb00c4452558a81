/** The ways in which hosts write their default route. Each gets the next hops on the uplink and on the LAN, IPv4 first. */
type Hops = readonly [ipv4: string, ipv6: string];

const defaults = (hops: Hops, more = '') => hops.map((one) => `ip route add default via ${one} ${more}`);

export const ROUTING = {
  plain: (uplink: Hops) => defaults(uplink),
  /** The LAN's DHCP server has named a router too. */
  'second default route': (uplink: Hops, lan: Hops) => [
    ...defaults(uplink),
    ...defaults(lan, 'proto dhcp metric 3000'),
  ],
  /** As netplan, wg-quick and mwan3 do. */
  'own table': (uplink: Hops) => [
    ...defaults(uplink, 'table 100'),
    ...['-4', '-6'].map((family) => `ip ${family} rule add priority 40000 lookup 100`),
  ],
  /** As OpenVPN does. */
  halves: ([ipv4, ipv6]: Hops) => [
    ...['0.0.0.0/1', '128.0.0.0/1'].map((half) => `ip route add ${half} via ${ipv4}`),
    ...['::/1', '8000::/1'].map((half) => `ip route add ${half} via ${ipv6}`),
  ],
};
