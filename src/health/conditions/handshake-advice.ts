/** The remedies for a failed handshake with a peer. */
import type { PeerReasonCode } from '../../../events/reasons/peer.ts';
import type { Facts, PeerFacts } from '../facts.ts';

/** The member that answers at the address of a peer in its stead: its host was bootstrapped again, and added. */
export function successorOf({ id, address }: PeerFacts, { agent, peers }: Facts): string | undefined {
  if (agent?.address === address) return 'this host';
  return peers?.find((other) => other.id !== id && other.address === address && other.state === 'active')
    ?.name;
}

/** The advice while another agent answers at the address of a peer that may be alive: two sites can use one private address. */
export function mayBeAlive({ id, heardBy }: PeerFacts, { peers = [] }: Facts): string | undefined {
  if (heardBy == null ? peers.length === 1 : heardBy.length === 0) return undefined;
  const names = heardBy
    ?.slice(0, 3)
    .map((member) => peers.find((one) => one.id === member)?.name ?? 'this host');
  const evidence =
    names === undefined
      ? "Other members may still hear the peer: check 'arctic peers list' on each."
      : `Keep the peer: it was recently heard by ${names.join(', ')}.`;
  return (
    `${evidence} This host reaches another agent at that address. ` +
    `If the two need a direct path, run 'arctic peers update ${id} --address HOST:PORT'.`
  );
}

/** To try by hand whether it answers; for that its certificate does not matter. */
export const curlOf = ({ scheme, address }: Pick<PeerFacts, 'address' | 'scheme'>): string =>
  `curl ${scheme === 'https' ? '-k ' : ''}${scheme}://${address}/livez`;

/** The fix for each of the troubleshooting page's handshake failures. */
export function handshakeRemedy(
  code: PeerReasonCode | null | undefined,
  peer: PeerFacts,
  facts: Facts,
): string {
  const { id, address, scheme } = peer;
  const alive = (code === 'invalid_signature' || code === 'not_bootstrapped') && mayBeAlive(peer, facts);
  if (alive) return alive;
  if (code === 'other_history')
    return `A limited member of v1.8 or later drops that history by itself, so upgrade ${peer.name} if it is older. Otherwise run 'arctic doctor' there.`;
  if (code === 'receives_nothing')
    return `Run 'arctic doctor' on ${peer.name}, and check that large packets pass in both directions.`;
  if (code === 'unknown_peer' || code === 'catching_up')
    return `${peer.name} may have been restored from a backup. This host keeps dialing it, and returns its events. 'arctic status' on ${peer.name} shows the progress.`;
  if (code === 'same_private_address')
    return `Check the peer's line and its agent: two sites can use one private address. Only if this host has replaced it, run 'arctic peers delete ${id}'.`;
  if (code === 'license_mismatch')
    return `Compare 'arctic license status' here and with --url ${scheme}://${address}; re-bootstrap one of the two with the right license.`;
  // Its agent may be well, and the peer a name of the past: nothing is to be bootstrapped before that is known.
  if (code === 'invalid_signature')
    return (
      `The agent there has another key. If it was bootstrapped again, run 'arctic peers add ${address} --replace ${id}'; behind NAT, 'arctic peers invite --replace ${id}'. ` +
      `If not, its key was replaced or is damaged: re-bootstrap it.`
    );
  if (code === 'not_bootstrapped')
    return (
      `The host there was reinstalled, or its database was lost. Restore a backup there ('arctic restore FILE'), or join it again: ` +
      `'arctic peers invite --replace ${id}' prints the command.`
    );
  if (code === 'removed_there')
    return "If the removal was intended, uninstall the agent: 'arctic agent uninstall'.";
  if (code === 'node_limit')
    return "Remove peers that are not used ('arctic peers list'), or install a license with a higher limit.";
  if (peer.isBehindNat)
    return `This host cannot dial a peer behind NAT. Check the power and the line of ${peer.name}, and run 'arctic doctor' there. If the host is lost: 'arctic peers invite --replace ${id}'.`;
  if (code === 'timeout')
    return `Look for a firewall or NAT between the hosts, in both directions: '${curlOf(peer)}'.`;
  if (code === 'refused' || code === 'stopped')
    return `Start the agent there ('systemctl start arctic') and open its port: '${curlOf(peer)}'.`;
  return `Check the path in both directions: '${curlOf(peer)}', then 'arctic cluster sync'.`;
}
