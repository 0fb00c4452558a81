/** The lines of a lab's sites. The router `core` translates for all of them, with nftables and conntrack. */
import type { Lab } from './lab.ts';
import { writeSysctls } from './namespaces.ts';
import { findLine, furtherLines } from './uplinks.ts';

export type Line =
  | 'public'
  /** Carrier-grade NAT: random ports, and no way in. */
  | 'cgnat'
  /** As in a cloud: all ports of a public address lead to the host, which does not know that address. */
  | 'one-to-one'
  | {
      /** Outside port by inside port, for TCP and UDP. Outgoing traffic gets random ports. */
      readonly forwards: Readonly<Record<number, number>>;
      /** Another site, whose public address and private network this one shares. The router has no hairpin. */
      readonly beside?: string;
    };

export interface Nat {
  /** Changes the lines of the named sites. Their translations are lost. */
  setLines(lines: Readonly<Record<string, Line>>): Promise<void>;
  /** Forgets the translations of a site, as a restart of its router does. */
  flush(site: string): Promise<void>;
  /** Seconds for which an idle translation lasts; 30 for UDP and 60 for TCP at first. */
  setTimeouts(udp: number, tcp: number): Promise<void>;
  /** The source address that other sites see. */
  addressOf(site: string): string;
  /** host:port at which other sites reach the API, if they can. */
  apiAddressOf(site: string): string | undefined;
}

const API_PORT = 8080;
/** RFC 5737. */
const [CARRIER, PROVIDER] = ['198.51.100', '203.0.113'];

/** A further uplink of a site counts as a site of its own here: `entry/wan1`. */
export function createNat(lab: Lab, agents: readonly string[]): Nat {
  const sites = [...agents, ...agents.flatMap((agent) => furtherLines(lab, agent))];
  const lines = new Map<string, Line>();
  const lineOf = (site: string): Line => lines.get(site) ?? 'public';
  const insideOf = (site: string): string =>
    (agents.includes(site) ? lab.host(site).address : findLine(lab, site).own).ipv4;
  const deviceOf = (site: string): string => findLine(lab, site).provider.name;

  function addressOf(site: string): string {
    const line = lineOf(site);
    if (line === 'public') return insideOf(site);
    const owner = typeof line === 'object' ? (line.beside ?? site) : site;
    return `${line === 'cgnat' ? CARRIER : PROVIDER}.${10 + sites.indexOf(owner)}`;
  }

  function ruleset(): string {
    const [inward, outward, accepted, dropped]: [string[], string[], string[], string[]] = [[], [], [], []];
    for (const site of sites) {
      const line = lineOf(site);
      if (line === 'public') continue;
      const [device, inside, outside] = [deviceOf(site), insideOf(site), addressOf(site)];
      const neighbours = sites.filter((other) => addressOf(other) === outside).map(deviceOf);
      const own = `{ ${neighbours.join(', ')} }`;
      const arriving = `iifname != ${own} ip daddr ${outside}`;
      if (line === 'one-to-one') inward.push(`${arriving} dnat ip to ${inside}`);
      for (const [port, outer] of typeof line === 'object' ? Object.entries(line.forwards) : [])
        inward.push(`${arriving} meta l4proto { tcp, udp } th dport ${outer} dnat ip to ${inside}:${port}`);
      const ports = line === 'one-to-one' ? '' : 'fully-random';
      outward.push(`iifname ${device} oifname != ${own} meta nfproto ipv4 snat ip to ${outside} ${ports}`);
      accepted.push(`iifname ${own} oifname ${device} accept`);
      dropped.push(
        `iifname ${device} meta nfproto ipv6 drop`,
        `iifname ${device} ct state invalid drop`,
        `oifname ${device} ct direction reply ct status snat accept`,
        `oifname ${device} ct direction original ct status dnat accept`,
      );
    }
    const hidden = sites.filter((site) => lineOf(site) !== 'public');
    const closing = hidden.map((site) => `oifname ${deviceOf(site)} drop`);
    const chain = (name: string, type: string, rules: readonly string[]) =>
      `chain ${name} { type ${type};\n${rules.join('\n')}\n}`;
    return `table inet lines\ndelete table inet lines\ntable inet lines {
      ${chain('inward', 'nat hook prerouting priority dstnat', inward)}
      ${chain('outward', 'nat hook postrouting priority srcnat', outward)}
      ${chain('across', 'filter hook forward priority filter', [...accepted, ...dropped, ...closing])}
    }\n`;
  }

  async function flush(site: string): Promise<void> {
    // conntrack fails if it finds no entry.
    for (const end of ['--orig-src', '--reply-src'])
      await lab.exec('core', ['conntrack', '-D', end, insideOf(site)], { check: false });
  }

  const setTimeouts: Nat['setTimeouts'] = (udp, tcp) =>
    writeSysctls(lab.host('core').namespace, {
      'net.netfilter.nf_conntrack_udp_timeout': String(udp),
      'net.netfilter.nf_conntrack_udp_timeout_stream': String(udp),
      'net.netfilter.nf_conntrack_tcp_timeout_established': String(tcp),
    });

  let isPrepared = false;
  return {
    addressOf,
    flush,
    setTimeouts,
    async setLines(changed) {
      for (const [site, line] of Object.entries(changed)) lines.set(site, line);
      await lab.exec('core', ['sh', '-c', `nft -f - <<'END'\n${ruleset()}END`]);
      if (!isPrepared) {
        isPrepared = true;
        await setTimeouts(30, 60);
        for (const network of [CARRIER, PROVIDER])
          await lab.exec('core', ['ip', 'route', 'add', 'blackhole', `${network}.0/24`]);
      }
      for (const site of Object.keys(changed)) await flush(site);
    },
    apiAddressOf(site) {
      const line = lineOf(site);
      const port =
        typeof line === 'object' ? line.forwards[API_PORT] : line === 'cgnat' ? undefined : API_PORT;
      return port === undefined ? undefined : `${addressOf(site)}:${port}`;
    },
  };
}
