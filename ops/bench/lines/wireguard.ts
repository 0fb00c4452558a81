/** wireguard-go as a site-to-site VPN: between a lab's entry and exit, or between a hub and its branches. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../../test/e2e/scenes/cluster.ts';
import { CLIENT_NETWORK, type Lab, SERVER_NETWORK } from '../../lab/lab.ts';
import { ipBatch } from '../../lab/namespaces.ts';

const MTU = 1_420;
const PORT = 51_820;
const CLAMP_MSS = `table ip clamp { chain forward { type filter hook forward priority 0;
  tcp flags syn tcp option maxseg size set ${MTU - 40}; }; }`;
/** All control sockets are in /run/wireguard, so each process gets a private /run. */
const START = `mount -t tmpfs tmpfs /run || exit
  wireguard-go -f wg0 &
  until wg setconf wg0 "$1"; do sleep 0.1; done; echo configured; wait`;

const wg = (command: string, input = ''): string =>
  execFileSync('wg', [command], { input, encoding: 'utf8' }).trim();

/** `key` is a private one. Answers the daemon's pid. */
async function startDaemon(
  lab: Lab,
  host: string,
  key: string,
  peers: readonly { readonly host: string; readonly key: string; readonly network: string }[],
  routes: readonly string[],
): Promise<number> {
  const file = join(lab.host(host).directory, 'wg0.conf');
  const settings = [
    ...['[Interface]', `PrivateKey=${key}`, `ListenPort=${PORT}`],
    ...peers.flatMap((peer) => [
      ...[
        '[Peer]',
        `PublicKey=${wg('pubkey', peer.key)}`,
        `Endpoint=${lab.host(peer.host).address.ipv4}:${PORT}`,
      ],
      ...[`AllowedIPs=${peer.network}`, 'PersistentKeepalive=25'],
    ]),
  ];
  writeFileSync(file, `${settings.join('\n')}\n`, { mode: 0o600 });
  const shell = lab.spawn(host, ['unshare', '--mount', 'sh', '-c', START, 'sh', file]);
  await eventually(`wireguard-go on ${host}`, async () => {
    if (!/^configured$/m.test(shell.output())) throw new Error(shell.output());
    return true;
  });
  await ipBatch([`link set wg0 mtu ${MTU} up`, ...routes], lab.host(host).namespace);
  await lab.exec(host, ['nft', CLAMP_MSS]);
  return Number.parseInt(readFileSync(`/proc/${shell.pid}/task/${shell.pid}/children`, 'utf8'), 10);
}

/** Connects the LANs of a lab's sites through the site `hq`. Answers the pid of its daemon. */
export async function startWireguardHub(lab: Lab, branches: readonly string[]): Promise<number> {
  const hub = { host: 'hq', key: wg('genkey'), network: '10.91.0.0/20' };
  const routes = [`route add ${hub.network} dev wg0`];
  const peers = branches.map((host) => {
    const lan = lab.host(host).interfaces.find(({ name }) => name === 'lan0');
    return { host, key: wg('genkey'), network: `${lan?.ipv4.replace(/\d+$/, '0')}/24` };
  });
  const pid = await startDaemon(lab, hub.host, hub.key, peers, routes);
  for (const { host, key } of peers) await startDaemon(lab, host, key, [hub], routes);
  return pid;
}

/** Routes all traffic between the two LANs through the tunnel, except that of the server address `bypass`. */
export async function startWireguard(lab: Lab, bypass: string): Promise<void> {
  const keys = { entry: wg('genkey'), exit: wg('genkey') };
  const addressOf = (host: string): string => lab.host(host).address.ipv4;
  const routes = {
    entry: [`route add ${SERVER_NETWORK.ipv4} dev wg0`, `route add ${bypass} via ${addressOf('exit')}`],
    exit: [`route add ${CLIENT_NETWORK.ipv4} dev wg0 table 2`, `rule add not from ${bypass} table 2`],
  };
  for (const [host, peer] of [
    ['entry', 'exit'],
    ['exit', 'entry'],
  ] as const) {
    await startDaemon(
      lab,
      host,
      keys[host],
      [{ host: peer, key: keys[peer], network: '0.0.0.0/0' }],
      routes[host],
    );
  }
  // The first reply shows that the handshake is complete.
  await lab.exec('client', ['ping', '-n', '-c', '1', '-w', '25', addressOf('server')]);
}
