/** The part of `arctic restore` that opens the event log of the backup. */
import { lookup } from 'node:dns/promises';
import { Fold } from '../../projections/fold.ts';
import type { Identity } from '../../src/identity/contract.ts';
import { type Clock, systemRandom } from '../../src/vocabulary/clock.ts';
import { createIds, newCorrelationId } from '../../src/vocabulary/ids.ts';
import { formatAddress, parseAddress } from '../../src/vocabulary/net/address.ts';
import { isThisHost } from '../client/this-host.ts';
import type { AgentSettings } from '../config/agent-settings.ts';

/**
 * Appends `log.restored`, which makes the agent refuse changes until it has caught up. A new machine has no guard yet.
 * @returns the address of the peer in the backup; undefined before bootstrap
 */
export async function recordRestore(
  path: string,
  identity: Identity,
  backupCreatedAt: string,
  clock: Clock,
  isNewMachine: boolean,
): Promise<string | undefined> {
  const { openLog } = await import('../../events/log/log.ts');
  const { peerId } = identity;
  const deps = { clock, random: systemRandom };
  // The log has no subscribers here that could fail.
  const log = openLog({ path, origin: peerId }, { ...deps, signer: identity, onError: () => {} });
  try {
    log.append(
      [
        {
          type: 'log.restored',
          entity: peerId,
          data: { backup_created_at: backupCreatedAt, position: log.head },
        },
        ...(isNewMachine ? [{ type: 'guard.lifted', entity: peerId, data: {} } as const] : []),
      ],
      {
        actor: { kind: 'system', id: null, address: null },
        correlationId: newCorrelationId(createIds(deps)),
      },
    );
    const fold = new Fold();
    for (const event of log.read({ entity: peerId, stream: 'config' })) fold.apply(event);
    return fold.peers.get(peerId)?.address;
  } finally {
    log.close();
  }
}

/** Undefined when the members will look for the peer at an address of this host. */
export async function addressWarning(
  { env, file }: AgentSettings,
  recorded: string | undefined,
): Promise<string | undefined> {
  const advertised = env['ADVERTISE_ADDRESS'];
  const target = parseAddress(advertised || recorded || '');
  if (target === undefined) return undefined;
  const found = await lookup(target.host, { all: true }).catch(() => []);
  if (found.some(({ address }) => isThisHost(`http://${formatAddress({ ...target, host: address })}`)))
    return undefined;
  const remedy = advertised
    ? `correct ADVERTISE_ADDRESS in ${file} and restart the agent.`
    : `check that 'arctic peers list' shows this host's new address after the agent starts. If it does not, set ADVERTISE_ADDRESS in ${file}.`;
  return (
    `Warning: the advertised address ${formatAddress(target)} is not an address of this host. This ` +
    `is fine if a NAT router forwards that address to this host. Otherwise, ${remedy}`
  );
}
