/**
 * A direct path between two branches behind ordinary routers, beside Nebula. They are 40 ms RTT apart with 1 % loss, and 180 ms
 * through the hub. Each round has a new lab, so no contender knows a path or a line.
 *
 *   node --import=tsx ops/bench/direct.ts [--rounds=3] [--seconds=8] [--only=nebula]
 */
import './lab-programs.ts';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { setBetween } from '../lab/between.ts';
import { compileTool, preloadTool } from '../lab/build-tools.ts';
import { createLab, type Lab, until } from '../lab/lab.ts';
import { requirePrograms } from '../lab/packages.ts';
import { record } from './figures/record.ts';
import { operatorOf } from './sites/arctic.ts';
import { median, spread } from './statistics.ts';

/** The client is behind a, and the server behind b. */
const SITES = ['a', 'b', 'hq'];
const HUB_LINE = { rateMbit: 100, delayMs: 45 };
const BETWEEN = { rateMbit: 100, delayMs: 20, lossPercent: 1 };
/** A ping that passes the hub in either direction crosses its line twice. */
const DIRECT_MS = 2 * HUB_LINE.delayMs;
/** A relayed tunnel of Nebula tries the direct path every 1,000 packets, and `ping` may send half as fast as asked. */
const PING_INTERVAL_MS = 5;
const FORMING_TIMEOUT_MS = 18_000;
/** Lets both branches register at the hub, and later lets a new path finish its other handshakes. */
const SETTLE_MS = 2_000;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '8' },
    only: { type: 'string' },
  },
});

const lanOf = (lab: Lab, site: string) =>
  lab.host(site === 'a' ? 'client' : 'server').address.ipv4.replace(/\d+$/, '0/24');

async function startArctic(lab: Lab): Promise<void> {
  const start = (site: string) => lab.startAgent(site, { env: { ADVERTISE_ADDRESS: '' } });
  const [hub, ...branches] = await Promise.all([start('hq'), start('a'), start('b')]);
  const operator = operatorOf(lab);
  await operator.found(hub);
  for (const branch of branches) await operator.join(hub, branch);
}

/** The hub is the lighthouse and the relay. Each branch routes to the other's LAN, as with Arctic. */
async function startNebula(lab: Lab): Promise<void> {
  const cwd = lab.directory;
  const cert = (...argv: string[]) => lab.exec('hq', ['nebula-cert', ...argv], { cwd });
  const overlayOf = (site: string) => `10.79.0.${SITES.indexOf(site) + 1}`;
  const hub = overlayOf('hq');
  const any = [{ port: 'any', proto: 'any', host: 'any', local_cidr: '0.0.0.0/0' }];
  await cert('ca', '-name', 'bench');
  for (const site of SITES.toReversed()) {
    const [isHub, other] = [site === 'hq', site === 'a' ? 'b' : 'a'];
    const subnets = isHub ? [] : ['-subnets', lanOf(lab, site)];
    await cert('sign', '-name', site, '-ip', `${overlayOf(site)}/24`, ...subnets);
    const role = isHub
      ? { lighthouse: { am_lighthouse: true }, relay: { am_relay: true } }
      : {
          static_host_map: { [hub]: [`${lab.host('hq').address.ipv4}:4242`] },
          lighthouse: { hosts: [hub] },
          relay: { relays: [hub] },
          tun: { unsafe_routes: [{ route: lanOf(lab, other), via: overlayOf(other) }] },
        };
    const config = {
      pki: { ca: join(cwd, 'ca.crt'), cert: join(cwd, `${site}.crt`), key: join(cwd, `${site}.key`) },
      listen: { host: '0.0.0.0', port: 4242 },
      punchy: { punch: true, respond: true },
      firewall: { outbound: any, inbound: any },
      ...role,
    };
    const file = join(cwd, `${site}.yml`);
    writeFileSync(file, JSON.stringify(config));
    await lab.spawn(site, ['nebula', '-config', file]).prints(/interface is active/);
    if (!isHub) await lab.exec(site, ['ping', '-c1', '-w10', hub]);
  }
}

const pingArguments = (address: string) => ['ping', '-nD', `-i${PING_INTERVAL_MS / 1_000}`, address];

const repliesIn = (output: string) =>
  [...output.matchAll(/^\[([\d.]+)\] .*time=([\d.]+) ms/gm)].map(([, at, ms]) => ({
    at: Number(at),
    ms: Number(ms),
  }));

async function roundTrip(lab: Lab, address: string): Promise<number> {
  const { stdout } = await lab.exec('client', [...pingArguments(address), '-c50', '-W1']);
  return median(repliesIn(stdout).map(({ ms }) => ms));
}

/** The same line without a tunnel: the router of b answers these pings itself. */
async function routedRoundTrip(lab: Lab): Promise<number> {
  await lab.exec('b-router', ['nft', 'insert rule inet router own icmp type echo-request accept']);
  // The router of a has no route to its site's LAN.
  await lab.exec('a', [
    'nft',
    'table ip routed { chain out { type nat hook postrouting priority srcnat; oifname wan0 masquerade; }; }',
  ]);
  const ms = await roundTrip(lab, lab.host('b-router').address.ipv4);
  await lab.exec('a', ['nft', 'delete table ip routed']);
  return ms;
}

/** Seconds from the first packet to the first direct reply, or infinity without one. */
async function timeForming(lab: Lab, address: string): Promise<number> {
  const begun = Date.now() / 1_000;
  const ping = lab.spawn('client', pingArguments(address));
  const firstDirect = () => repliesIn(ping.output()).find(({ ms }) => ms < DIRECT_MS);
  await until('a direct reply', FORMING_TIMEOUT_MS, () => firstDirect() !== undefined).catch(() => {});
  await ping.stop();
  return (firstDirect()?.at ?? Number.POSITIVE_INFINITY) - begun;
}

async function measure(start: (lab: Lab) => Promise<void>, seed: number): Promise<Record<string, number>> {
  const routers = { a: 'ordinary', b: 'ordinary' } as const;
  const lab = await createLab({ agents: SITES, uplinks: { hq: [HUB_LINE] }, routers });
  try {
    const server = lab.host('server').address.ipv4;
    const loadtool = await compileTool('loadtool');
    const cubic = { LD_PRELOAD: await preloadTool('congestion', lab.directory), TCP_CC: 'cubic' };
    lab.spawn('server', [loadtool, 'serve', '7000'], cubic);
    await setBetween(lab, SITES, ['a', 'b'], { ...BETWEEN, seed });
    const routed = await routedRoundTrip(lab);
    await start(lab);
    await sleep(SETTLE_MS);
    const forming = await timeForming(lab, server);
    await sleep(SETTLE_MS);
    const direct = await roundTrip(lab, server);
    const download = [loadtool, 'down', server, '7000', '1', values.seconds];
    const { stdout } = await lab.exec('client', download, { timeout: (Number(values.seconds) + 30) * 1_000 });
    return {
      'to a direct path, s': forming,
      'round trip, ms': direct,
      'routed round trip, ms': routed,
      'download, Mbit/s': JSON.parse(stdout).mbit,
    };
  } finally {
    await lab.destroy();
  }
}

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
requirePrograms({ nebula: 'nebula' });
const contenders = Object.entries({ arctic: startArctic, nebula: startNebula }).filter(
  ([name]) => name === (values.only ?? name),
);
const results: { readonly row: string; readonly name: string; readonly value: number }[] = [];
for (let round = 1; round <= Number(values.rounds); round += 1)
  for (const [name, start] of contenders) {
    const figures = await measure(start, round);
    record('a direct path', name, figures);
    results.push(...Object.entries(figures).map(([row, value]) => ({ row, name, value })));
  }
for (const [row, all] of Map.groupBy(results, (one) => one.row)) {
  const cells = [...Map.groupBy(all, (one) => one.name)].map(([name, own]) => {
    const rounds = own.map(({ value }) => value);
    return `${name} ${spread(rounds, 2)}`.padEnd(32);
  });
  console.log(`${row.padEnd(24)}${cells.join('')}`.trimEnd());
}
