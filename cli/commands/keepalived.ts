/** Prints keepalived.conf for the gateways of a site. */

import { hostCidr, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { type Address, formatAddress, splitAddress } from '../../src/vocabulary/net/address.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalIp } from '../../src/vocabulary/net/uplinks.ts';
import { pick } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { Failure, usageFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { askNetworks } from '../text/local-networks.ts';

interface SharedAddress {
  /** With its prefix length. */
  readonly cidr: string;
  readonly device: string;
}

/**
 * A command that succeeds if the API answers the path with 200. bash connects by itself, so the check needs no package and reads no
 * proxy setting. Starting Node.js twice in every interval would cost many times as much.
 */
function check({ host, port }: Address, path: string): string {
  const script =
    'set -f; IFS=; exec <>$1 && printf $2 >&0 && read -rt 3 -N 9999; [[ $REPLY = HTTP/1.??200* ]]';
  return `/bin/bash -pc '${script}' arctic /dev/tcp/${host}/${port} 'GET ${path} HTTP/1.0\\r\\n\\r\\n'`;
}

/**
 * Both gateways have the same priority, so the address stays where it is when the other gateway recovers. A VRRP instance announces
 * addresses of one family only, and moves the excluded ones with them.
 */
function configuration(api: Address, [first, ...others]: readonly SharedAddress[]): string {
  const block = (name: string, lines: readonly string[]): string =>
    lines.length === 0 ? '' : `  ${name} {\n${lines.map((line) => `    ${line}\n`).join('')}  }\n`;
  const excluded = others.map(({ cidr, device }) => `${cidr} dev ${device}`);
  return `global_defs {
  enable_script_security
  script_user nobody
}
# Gives the address up while the agent is not ready.
vrrp_script arctic {
  script "${check(api, '/readyz')}"
  interval 2
  timeout 4
  fall 2
}
# Gives the address up if the other gateway reaches more sites, or this one has lost its LAN.
vrrp_script arctic_pair {
  script "${check(api, '/readyz?pair=true')}"
  interval 2
  timeout 4
  weight -100
}
vrrp_instance arctic {
  interface ${first?.device}
  # The same on both gateways, and unique in this LAN.
  virtual_router_id 51
  priority 150
  # After both gateways have held the address, the one that keeps it tells the hosts of the LAN.
  higher_prio_send_advert true
  garp_master_refresh 10
${block('virtual_ipaddress', [`${first?.cidr}`])}${block('virtual_ipaddress_excluded', excluded)}${block('track_script', ['arctic', 'arctic_pair'])}}
`;
}

function place(address: string, gateway: string, networks: readonly LocalNetwork[]): SharedAddress {
  const lan = networks.find(({ cidr }) => cidr !== hostCidr(address) && isWithin(hostCidr(address), cidr));
  if (lan === undefined)
    throw new Failure(
      EXIT.general,
      `${address} is in no network of ${gateway}, which has ${networks.map(({ cidr }) => cidr).join(', ') || 'none'}. Correct the address, or give ${gateway} an address of its own in that LAN.`,
    );
  // An interface lists its own IPv4 address before those that keepalived has added.
  if (lan.address === address && !address.includes(':'))
    throw new Failure(
      EXIT.general,
      `${address} is ${gateway}'s own address on ${lan.interface}. keepalived would remove it, and cut ${gateway} off from that LAN. In its network configuration, replace the address with a free one of ${lan.cidr}. Then run this command again.`,
    );
  return { cidr: `${address}/${lan.cidr.split('/')[1]}`, device: lan.interface };
}

export const keepalived: Run = async (context, input) => {
  const client = await context.pinnedClient();
  const [{ sites }, identity, peers] = await Promise.all([
    client.get('/v1/sites'),
    client.get('/v1/cluster/identity'),
    client.list('/v1/peers', 'peers'),
  ]);
  const id = pick('site', input.arg(0), sites);
  const site = sites.find((one) => one.id === id) as (typeof sites)[number];
  const word = shellWord(site.name);
  const gateways = peers.filter((peer) => site.gateway_ids.includes(peer.id));
  if (gateways.length < 2)
    throw new Failure(
      EXIT.general,
      `site ${site.name} has no second gateway. To add one, run: arctic peers invite --site ${word}`,
    );
  if (site.shared_address === null)
    throw new Failure(
      EXIT.general,
      `site ${site.name} has no shared address. To set it, run: arctic sites update ${word} --shared-address ADDRESS`,
    );
  const addresses = [site.shared_address, ...(input.list('also') ?? [])].map((given) => {
    const address = canonicalIp(given);
    if (address === undefined)
      throw usageFailure(`--also takes IP addresses without a prefix length, and '${given}' is none.`);
    return address;
  });

  const named = input.text('gateway');
  const chosen = named === undefined ? identity.peer_id : pick('peer', named, peers);
  if (named !== undefined && !site.gateway_ids.includes(chosen))
    throw usageFailure(
      `${named} is no gateway of site ${site.name}. Its gateways are ${gateways.map(({ name }) => name).join(' and ')}.`,
    );
  const wanted = gateways.some((one) => one.id === chosen)
    ? gateways.filter((one) => one.id === chosen)
    : gateways;
  const { host, port, protocol } = new URL(client.endpoint().base);
  const files = await Promise.all(
    wanted.map(async ({ id: peer, name, address }) => {
      const isAsked = peer === identity.peer_id;
      const networks = await askNetworks(client, isAsked ? undefined : peer);
      if (typeof networks !== 'object')
        throw new Failure(
          EXIT.general,
          `${name} does not respond, so its LAN interface is unknown. Run this command on ${name}.`,
        );
      // Only a request over the loopback proves that keepalived will reach the API there.
      const isHere = isAsked && client.forwardedTo === undefined && /^(localhost|127\.|\[::1\])/.test(host);
      const api = isHere
        ? splitAddress(port ? host : `${host}:${protocol === 'https:' ? 443 : 80}`)
        : { host: 'localhost', port: splitAddress(address).port };
      const placed = [...new Set(addresses)].map((one) => place(one, name, networks));
      return { isHere, api, placed, text: configuration(api, placed) };
    }),
  );
  const [{ isHere, api, placed, text }] = files as [(typeof files)[number]];
  const names = wanted.map(({ name }) => name).join(' and ');
  if (files.some((one) => one.text !== text))
    throw usageFailure(
      `${names} need different files, because their interfaces or ports differ. Choose one with --gateway, or run this command on each of them.`,
    );
  context.terminal.data(`# /etc/keepalived/keepalived.conf of ${printable(names)}\n${text}`);
  const [{ cidr, device }] = placed as [SharedAddress];
  context.terminal.note(
    `Note: the firewall of each gateway must accept VRRP. With ufw, run:\n  ufw allow in on ${printable(shellWord(device))} to ${cidr.includes(':') ? 'ff02::12' : '224.0.0.18'}`,
  );
  if (!isHere)
    context.terminal.note(
      printable(
        `Note: before you start keepalived, check on ${names} that this works: arctic health --readyz --url http://${formatAddress(api)}`,
      ),
    );
  return EXIT.success;
};
