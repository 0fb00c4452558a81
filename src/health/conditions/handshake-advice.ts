import type { PeerReasonCode } from '../../vocabulary/reasons/peer.ts';
import { asFullMember, asOperator, asRoot, on, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Advice } from '../contract.ts';
import type { Facts, PeerFacts } from '../facts.ts';
import { doctorOn, FREE_A_NODE, lastResort, START, setAddress } from '../steps.ts';

/** The member that answers at the address of a peer in its stead: its host was bootstrapped again, and added. */
export function successorOf({ id, address }: PeerFacts, { agent, peers }: Facts): string | undefined {
  if (agent?.address === address) return 'this host';
  return peers?.find((other) => other.id !== id && other.address === address && other.state === 'active')
    ?.name;
}

/** The advice while another agent answers at the address of a peer that may be alive: two sites can use one private address. */
export function mayBeAlive({ id, heardBy }: PeerFacts, { peers = [] }: Facts): readonly Advice[] | undefined {
  if (heardBy == null ? peers.length === 1 : heardBy.length === 0) return undefined;
  const names = heardBy
    ?.slice(0, 3)
    .map((member) => peers.find((one) => one.id === member)?.name ?? 'this host');
  return [
    names === undefined
      ? on('the other members', asOperator('Check whether the peer is still reachable.', 'arctic peers list'))
      : step(`Do not remove the peer, because it was recently in contact with ${names.join(', ')}.`),
    asOperator(
      "When this host connects to the peer's address, a different agent responds. If this host must reach the peer directly, give the peer a different address.",
      `arctic peers update ${id} --address HOST:PORT`,
    ),
  ];
}

/** A test by hand of whether the peer responds; for that its certificate does not matter. */
export const tryPeer = (text: string, { scheme, address }: PeerFacts): Advice =>
  step(text, `curl ${scheme === 'https' ? '-k ' : ''}${shellWord(`${scheme}://${address}/livez`)}`);

/** A host that has moved cannot tell a member behind NAT. The full members are those that the limited ones depend on. */
function ifMoved({ name, isBehindNat, isUnrelated }: PeerFacts, { ownRole }: Facts): readonly Advice[] {
  const isBranch = ownRole?.otherLimited.includes(name) || (isBehindNat && !ownRole?.isLimited);
  if (!isBranch) return [asOperator(`If ${name} has a new address, give it to this host.`, setAddress(name))];
  if (ownRole?.name === undefined || ownRole.isLimited || isUnrelated) return [];
  return [
    on(
      name,
      asOperator(`If this host has a new public address, give it to ${name}.`, setAddress(ownRole.name)),
    ),
  ];
}

export function handshakeSteps(
  code: PeerReasonCode | null | undefined,
  peer: PeerFacts,
  facts: Facts,
): readonly Advice[] {
  const { id, name, address, scheme } = peer;
  const invite = (text: string) => asFullMember(text, `arctic peers invite --replace ${id}`);
  const alive = (code === 'invalid_signature' || code === 'not_bootstrapped') && mayBeAlive(peer, facts);
  const moved = ifMoved(peer, facts);
  if (alive) return alive;
  switch (code) {
    case 'other_history':
      return [doctorOn(name)];
    case 'receives_nothing':
      return [doctorOn(name), step('Check that large packets pass in both directions (path MTU).')];
    case 'unknown_peer':
    case 'catching_up':
      return [
        step(
          `Wait for ${name} to catch up. If ${name} was restored from a backup, this host sends it the missing events automatically.`,
        ),
        on(name, asOperator('Watch the progress.', 'arctic status')),
      ];
    case 'same_private_address':
      return [
        step(
          `Check that ${name} is online and that its agent is running. Another possible cause is that ${name} is at a different site and has the same private address as this host.`,
        ),
        lastResort(
          asFullMember(
            `Remove ${name} only if you installed this host to replace ${name}.`,
            `arctic peers delete ${id}`,
          ),
        ),
      ];
    case 'license_mismatch':
      return [
        asOperator("Show this host's license.", 'arctic license status'),
        asOperator(
          "Show the peer's license, and compare the two licenses.",
          `arctic license status --url ${shellWord(`${scheme}://${address}`)}`,
        ),
        step('On the host that has the wrong license, bootstrap again with the correct license.'),
      ];
    // Its agent may be well, and the peer a name of the past: nothing is to be bootstrapped before that is known.
    case 'invalid_signature':
      return [
        step(
          "The agent at the peer's address has a different key than expected. Find out whether the peer was reinstalled.",
        ),
        ...moved,
        lastResort(
          asFullMember(
            'If the host was reinstalled, add it as a replacement for the old peer.',
            `arctic peers add ${shellWord(address)} --replace ${id}`,
          ),
        ),
        lastResort(invite('If the reinstalled host is behind NAT, create an invitation for it instead.')),
        step(
          'If the host was not reinstalled, its key file was replaced or damaged. Bootstrap the host again.',
        ),
      ];
    case 'not_bootstrapped':
      return [
        on(
          name,
          asRoot(
            'The peer was reinstalled or has lost its database. Restore the peer from its backup.',
            'arctic restore FILE',
          ),
        ),
        lastResort(invite('If you have no backup, invite the host again.')),
      ];
    case 'removed_there':
      return [
        asRoot('If the removal was intended, uninstall the agent.', 'arctic agent uninstall'),
        step('To use this host as a spare, install its image again.'),
      ];
    case 'node_limit':
      return FREE_A_NODE;
  }
  if (peer.isBehindNat)
    return [
      step(
        `Check the power and the uplink of ${name}. That peer is behind NAT, so this host must wait for the peer to connect.`,
      ),
      ...moved,
      doctorOn(name),
      lastResort(invite('If the peer is permanently gone, invite a replacement.')),
    ];
  // This host does not dial the peer, and only repeats the word of a full member.
  if (code === 'silent' && peer.isUnrelated) return [step(`Check that ${name} is up.`), doctorOn(name)];
  if (code === 'refused' || code === 'stopped')
    return [
      on(name, START),
      tryPeer("Check that the peer's API port is open.", peer),
      ...(code === 'refused' ? moved : []),
    ];
  // A limited member dials its peers, and setup leaves its ports closed.
  if (code === 'timeout' && facts.ownRole?.otherLimited.includes(name))
    return [step(`Check the power and the uplink of ${name}.`), ...moved];
  if (code === 'timeout')
    return [
      step(`Check that ${name} is up.`),
      tryPeer('Look for a firewall or NAT that blocks the API port between the two hosts.', peer),
      ...moved,
    ];
  return [
    tryPeer('Check the network path in both directions.', peer),
    ...moved,
    asOperator('Then retry.', 'arctic cluster sync'),
  ];
}
