/** The ways in which real lines fail, other than by losing every packet. Each begins a fault, and gives the function that ends it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { findLine } from '../../../ops/lab/uplinks.ts';
import type { End } from '../../cluster/contract.ts';
import { deviceOf, linesOf, WIZARD_PLAN as plan, siteOf } from '../../cluster/plan.ts';
import { whileFault } from '../../cluster/world.ts';
import { sh, type RealWorld as World } from './cluster.ts';

const { lines: LINES, workloads: WORKLOADS } = plan;

export interface LineFault {
  readonly targets: readonly string[];
  /** Absent: the line is as good as cut. */
  readonly effect?: 'lossy' | 'worn' | 'partial';
  begin(world: World, line: string): Promise<End>;
}

/** The lines of the sites that have another one. */
export const PAIRED = LINES.filter((line) => linesOf(plan, siteOf(line)).length > 1);
const PORTS = `{ ${WORKLOADS.map(({ port }) => port)} }`;
/** Direct traffic is spared, because no agent can mend its way. */
const SPARED = `meta l4proto { tcp, udp } th sport ${PORTS} accept; meta l4proto { tcp, udp } th dport ${PORTS} accept`;

/** Port 81 redirects like a provider's portal. Port 82 accepts like a proxy whose own line is dead, and says nothing. */
const MIDDLEBOX = `
const { createServer } = require('node:net');
const page = 'HTTP/1.1 302 Found\\r\\nLocation: http://192.0.2.1/top-up\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n';
const [host] = process.argv.slice(1);
createServer((one) => one.on('error', () => {}).once('data', () => one.end(page))).listen(81, host);
createServer((one) => one.on('error', () => {}).resume()).listen(82, host);`;

/** `rules` gets the provider's interface, and gives the chains of a table. */
async function atProvider(world: World, line: string, rules: (device: string) => string): Promise<End> {
  const { name } = findLine(world.lab, line).provider;
  await world.lab.exec('core', ['nft', `table inet fault_${name} { ${rules(name)}; }`]);
  return () => world.lab.exec('core', ['nft', `delete table inet fault_${name}`]);
}

const across = (...rules: string[]) =>
  `chain across { type filter hook forward priority -10; ${rules.join('; ')}; }`;
const bothWays = (device: string, rule: string) => [`iifname ${device} ${rule}`, `oifname ${device} ${rule}`];
const filtering = (targets: readonly string[], rules: (device: string) => string[]): LineFault => ({
  targets,
  begin: (world, line) => atProvider(world, line, (device) => across(...rules(device))),
});

const intercepting = (ports: string, to: number): LineFault => ({
  targets: LINES,
  async begin(world, line) {
    const box = world.lab.spawn('core', [
      process.execPath,
      '-e',
      MIDDLEBOX,
      findLine(world.lab, line).provider.ipv4,
    ]);
    const end = await atProvider(
      world,
      line,
      (device) =>
        `chain in { type nat hook prerouting priority -110; iifname ${device} meta nfproto ipv4 tcp dport ${ports} redirect to :${to}; }; ` +
        across(...bothWays(device, 'drop')),
    );
    return () => end().then(() => box.stop());
  },
});

/** Runs a script at the site, and later puts the line's routes back as a network manager does. */
const atSite = (script: (device: string) => string, mend = (_: string) => ''): LineFault => ({
  targets: PAIRED,
  async begin(world, line) {
    const [site, device] = [siteOf(line), deviceOf(line)];
    const listed = await sh(
      world,
      site,
      `for f in 4 6; do ip -$f route show default dev ${device} | sed "s/^/ip -$f route replace dev ${device} /"; done`,
    );
    await sh(world, site, `sysctl -qw net.ipv6.conf.${device}.keep_addr_on_down=1; ${script(device)}`);
    return () => sh(world, site, `${mend(device)}\n${listed.stdout}`);
  },
});

export const LINE_FAULTS = {
  'let a portal take the line': intercepting('{ 80, 443, 8080 }', 81),
  'let a proxy answer for a dead line': intercepting('1-65535', 82),
  'refuse the ports on the line': filtering(LINES, (device) => [
    SPARED,
    ...bothWays(device, 'meta l4proto tcp reject with tcp reset'),
    ...bothWays(device, 'reject'),
  ]),
  'lose one direction of the line': filtering(LINES, (device) => [`oifname ${device} drop`]),
  'block UDP on the line': {
    ...filtering(PAIRED, (device) => [SPARED, ...bothWays(device, 'meta l4proto udp drop')]),
    effect: 'partial',
  },
  'lose most packets on the line': {
    ...filtering(linesOf(plan, 'hq'), (device) => [
      SPARED,
      ...bothWays(device, 'numgen random mod 100 < 70 drop'),
    ]),
    effect: 'lossy',
  },
  // On the depot's long paths the tunnel repairs this loss, and must deliver no packet twice or changed.
  'lose some packets on the line': {
    ...filtering(LINES, (device) => [SPARED, ...bothWays(device, 'numgen random mod 100 < 3 drop')]),
    effect: 'worn',
  },
  'narrow the line without ICMP': {
    targets: LINES,
    effect: 'worn',
    async begin(world, line) {
      // The rule must see the packets of a wire.
      for (const one of LINES) await sh(world, siteOf(one), `ip link set ${deviceOf(one)} gso_max_segs 1`);
      return atProvider(world, line, (device) =>
        across(SPARED, ...bothWays(device, 'meta length > 1400 drop')),
      );
    },
  },
  'let the line flap': {
    effect: 'lossy',
    targets: PAIRED,
    async begin(world, line) {
      let isOver = false;
      const flaps = (async () => {
        while (!isOver) {
          const end = await atProvider(world, line, (device) => across(...bothWays(device, 'drop')));
          await sleep(500 + 3_000 * world.fraction());
          await end();
          await sleep(500 + 3_000 * world.fraction());
        }
      })();
      return () => {
        isOver = true;
        return flaps;
      };
    },
  },
  'stall the modem': {
    targets: PAIRED,
    async begin(world, line) {
      const [site, tc] = [siteOf(line), `dev ${deviceOf(line)}`];
      await sh(
        world,
        site,
        `tc qdisc add ${tc} root handle 1: tbf rate 1kbit burst 3000 limit 1; tc qdisc add ${tc} parent 1:1 pfifo limit 10240`,
      );
      return () => sh(world, site, `tc qdisc delete ${tc} root`);
    },
  },
  'unplug the line': atSite(
    (device) => `ip link set ${device} down`,
    (device) => `ip link set ${device} up`,
  ),
  'lose the default route of the line': atSite(
    (device) => `ip route flush default dev ${device}; ip -6 route flush default dev ${device}`,
  ),
} satisfies Record<string, LineFault>;

export const whileFaulty = (world: World, fault: LineFault, line: string, job?: () => Promise<void>) =>
  whileFault(world, [`${fault.effect ?? 'cut'} ${line}`], () => fault.begin(world, line), job);

/** A router that redials keeps each old translation for as long as it is used, and all of them lead nowhere. */
export async function redial(world: World, line: string): Promise<void> {
  const stale =
    'table inet stale { chain across { type filter hook forward priority -20; ct mark 7 drop; }; }';
  await world.lab.exec('core', ['nft', stale]);
  // conntrack fails if it finds no entry.
  const mark = ['conntrack', '-U', '--orig-src', findLine(world.lab, line).own.ipv4, '--mark', '7'];
  await world.lab.exec('core', mark, { check: false });
}
