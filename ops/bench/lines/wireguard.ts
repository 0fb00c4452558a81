/** wireguard-go between a lab's entry and exit, as a site-to-site VPN. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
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
    const file = join(lab.host(host).directory, 'wg0.conf');
    const settings = [
      ...['[Interface]', `PrivateKey=${keys[host]}`, `ListenPort=${PORT}`],
      ...['[Peer]', `PublicKey=${wg('pubkey', keys[peer])}`, `Endpoint=${addressOf(peer)}:${PORT}`],
      ...['AllowedIPs=0.0.0.0/0', 'PersistentKeepalive=25'],
    ];
    writeFileSync(file, `${settings.join('\n')}\n`, { mode: 0o600 });
    const daemon = lab.spawn(host, ['unshare', '--mount', 'sh', '-c', START, 'sh', file]);
    await eventually(`wireguard-go on the ${host}`, async () => {
      if (!/^configured$/m.test(daemon.output())) throw new Error(daemon.output());
      return true;
    });
    await ipBatch([`link set wg0 mtu ${MTU} up`, ...routes[host]], lab.host(host).namespace);
    await lab.exec(host, ['nft', CLAMP_MSS]);
  }
  // The first reply shows that the handshake is complete.
  await lab.exec('client', ['ping', '-n', '-c', '1', '-w', '25', addressOf('server')]);
}
