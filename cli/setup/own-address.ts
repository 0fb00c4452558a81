/** The questions about the address and the ports at which other hosts reach this one. */

import { isPrivateAddress } from '../../projections/desired/public-address.ts';
import { formatAddress, splitAddress } from '../../src/vocabulary/net/address.ts';
import { parseMember } from '../parse/address.ts';
import type { Answers, Plan } from './answers.ts';
import type { Asker } from './ask.ts';
import type { Fault } from './checks.ts';
import { addressOf, isBehindNat, portsOf } from './summary.ts';
import { checkedFlag, refuseFlag, type World } from './world.ts';

const addressFault = (text: string): Fault =>
  parseMember(text)
    ? undefined
    : 'Enter an IP address or a host name, with or without a port, such as 203.0.113.5:8080.';

const portFault = (text: string): Fault =>
  /^[1-9]\d*$/.test(text) && Number(text) <= 65_535 ? undefined : 'Enter a port from 1 to 65535.';

function withPort({ settings }: World, text: string): string {
  const address = parseMember(text, settings.apiPort);
  return address ? formatAddress(address) : text;
}

export function flaggedAddress(world: World): Answers {
  const address = checkedFlag(world, 'advertise-address', addressFault);
  const port = (flag: string): number | undefined => {
    const given = world.input.number(flag);
    const fault = given === undefined ? undefined : portFault(String(given));
    return fault === undefined ? given : refuseFlag(flag, fault);
  };
  return {
    address: address && withPort(world, address),
    tproxyPort: port('advertise-tproxy-port'),
    tunnelPort: port('advertise-tunnel-port'),
  };
}

const DNS_ADVICE = 'A DNS name is best, because peers then follow a change of the address.';

async function askAddress(world: World, asker: Asker, fallback: string, why?: string): Promise<string> {
  const answer = await asker.text({
    flag: 'advertise-address',
    message: why ? 'DNS name or public address' : 'Address of this host',
    help:
      why ??
      `Other peers connect to this address, and invitations include it. Behind NAT, give the public address that is forwarded to this host. ${DNS_ADVICE}`,
    fallback,
    check: addressFault,
  });
  return withPort(world, answer);
}

/** An address that is not set follows the host's own. */
export async function changeAddress(world: World, asker: Asker, plan: Plan, why?: string): Promise<Answers> {
  const address = await askAddress(world, asker, addressOf(world, plan), why);
  return { address: address === addressOf(world, { ...plan, address: null }) ? null : address };
}

export async function changePorts(world: World, asker: Asker, plan: Plan): Promise<Answers> {
  const { tproxyPort, tunnelPort } = world.settings;
  const now = portsOf(world, plan);
  const ask = async (
    flag: 'advertise-tproxy-port' | 'advertise-tunnel-port',
    own: string,
    fallback: number,
  ) =>
    Number(
      await asker.text({
        flag,
        message: `Public port for ${own}`,
        help: "The port that the router forwards to this one. The API's public port is part of the address.",
        fallback: String(fallback),
        check: portFault,
      }),
    );
  return {
    tproxyPort: await ask('advertise-tproxy-port', `TCP and UDP ${tproxyPort}`, now.tproxy_port),
    tunnelPort: await ask('advertise-tunnel-port', `UDP ${tunnelPort}`, now.tunnel_port),
  };
}

/** Null: the host's own address. */
async function askSeenAddress(world: World, asker: Asker, plan: Plan): Promise<string | null> {
  const { name, seen = '' } = plan.joining?.welcome ?? {};
  const [outside, own] = [withPort(world, seen), addressOf(world, plan)];
  const choice = await asker.choose({
    flag: 'advertise-address',
    message: 'Address of this host',
    help: `This host is behind NAT: ${name} sees it as ${seen}. If unsure, choose the first option. The agent detects port forwarding automatically.`,
    choices: [
      { name: `${own}  no forwarded ports: outbound connections only`, value: 'own' },
      { name: `${outside}  the ports are forwarded, as in a cloud`, value: outside },
      { name: 'another address', value: 'other' },
    ],
  });
  if (choice === 'other') return askAddress(world, asker, outside);
  return choice === 'own' ? null : choice;
}

/** No branch has joined yet, and nobody has said which address its invitation is to carry. */
const lacksPublicAddress = (world: World, plan: Plan): boolean =>
  plan.site?.kind === 'hub' &&
  !world.standing?.others &&
  plan.address === undefined &&
  world.settings.advertiseAddress === undefined &&
  isPrivateAddress(addressOf(world, plan));

/** Asks a host behind NAT for its public address. Without a terminal it only writes a note. */
export async function findPublicAddress(
  world: World,
  plan: Plan,
  note: (text: string) => void,
): Promise<Answers> {
  const { asker, settings } = world;
  const { host } = splitAddress(addressOf(world, plan));
  if (lacksPublicAddress(world, plan)) {
    const problem = `address ${host} is private, so branches cannot reach it over the internet.`;
    const forward = `forward TCP ${settings.apiPort}, TCP and UDP ${settings.tproxyPort}, and UDP ${settings.tunnelPort} to this host`;
    if (asker !== undefined)
      return changeAddress(
        world,
        asker,
        plan,
        `The ${problem} Give the address of the router, and ${forward}. ${DNS_ADVICE} Keep the private address only if the branches reach it, as over MPLS.`,
      );
    note(
      `Note: the ${problem} If they need to, ${forward}, and run setup again with --advertise-address NAME. ${DNS_ADVICE}`,
    );
  }
  // A branch needs no open port, and the agent detects forwarded ones.
  if (plan.site || !isBehindNat(world, plan)) return {};
  if (asker !== undefined) return { address: await askSeenAddress(world, asker, plan) };
  const { name, seen } = plan.joining?.welcome ?? {};
  note(
    `Note: ${name} sees this host as ${seen}, not as ${host}. ` +
      'If a member can connect to this host at that public address, the agent switches to it ' +
      'automatically. To set a fixed address instead, use --advertise-address.',
  );
  return {};
}
