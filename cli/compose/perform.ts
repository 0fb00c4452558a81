import type { Clock } from '../../src/vocabulary/clock.ts';
import { ADDED_PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import type { Client } from '../client/client.ts';
import { Failure, Refusal } from '../failure.ts';
import { type Row, show } from '../fields.ts';
import { changesBody, requirePeerId } from './changes-body.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Contacts } from './contact.ts';
import type { Lease } from './lease.ts';
import { patiently } from './patience.ts';
import type { PeerSpec } from './spec.ts';
import type { ChangeStep, Step } from './steps.ts';

/** Carries out steps through one agent. */
export interface Performer {
  perform(step: Exclude<Step, ChangeStep>): Promise<void>;
  /**
   * Makes all of them in one transaction, or none.
   * @throws Refusal whose details say which one cannot be made (`stepAtFault`)
   */
  performTogether(steps: readonly ChangeStep[]): Promise<void>;
}

/** Index of the change that a transaction was refused for. */
export function stepAtFault(error: unknown): number | undefined {
  const pointer = error instanceof Failure ? error.details[0]?.pointer : undefined;
  const index = /^\/changes\/(\d+)/.exec(pointer ?? '')?.[1];
  return index === undefined ? undefined : Number(index);
}

export interface PerformerOptions {
  readonly runId: string;
  readonly state: ClusterState;
  readonly covers: readonly string[];
  /** URL of each peer of the file that was asked, by name. */
  readonly bases: ReadonlyMap<string, string>;
  readonly license: () => Promise<Row>;
}

interface PerformerDeps {
  readonly client: Client;
  readonly lease: Lease;
  readonly contacts: Contacts;
  readonly clock: Clock;
  readonly note: (text: string) => void;
}

/**
 * Every change carries the run's id (its correlation in the log), the fence of the lock, and a key under which the agent
 * makes it once however often it is sent; so a change whose answer was lost is sent again until the agent is back.
 */
export function createPerformer(options: PerformerOptions, deps: PerformerDeps): Performer {
  const { runId, state, covers } = options;
  const { client, lease, contacts, clock } = deps;
  const peerIds = new Map(state.members.map(({ id, name }) => [name, id]));
  let sent = 0;

  const send = async <Method extends 'POST' | 'PUT', Path extends string>(
    method: Method,
    path: Path,
    body: unknown,
  ) => {
    sent += 1;
    const key = `${runId}-${sent}`;
    return patiently(clock, async () => {
      const headers = { ...(await lease.headers()), 'idempotency-key': key };
      return (await client.call(method, path, { headers, body })).body;
    });
  };

  const peerId = (name: string): string => requirePeerId(peerIds, name);

  async function bootstrap(peer: PeerSpec): Promise<void> {
    const base = options.bases.get(peer.name) ?? `http://${peer.address}`;
    const answer = await contacts.bootstrap(base, await options.license(), peer.name, runId);
    // An answer that was lost, or somebody else was faster; whether it fits shows when it joins.
    if (answer === undefined) deps.note(`Note: '${peer.name}' was already bootstrapped.`);
  }

  async function join(peer: PeerSpec): Promise<void> {
    const known = new Set(peerIds.values());
    let isLimited = false;
    const limit: Pick<PeerSpec, 'role' | 'reach'> =
      peer.role === 'limited' ? { role: peer.role, ...(peer.reach && { reach: peer.reach }) } : {};
    try {
      // The plan has checked the file with a full member wherever it names no role.
      const body = { address: peer.address, name: peer.name, role: 'full', ...limit };
      const row = await send('POST', '/v1/peers', body);
      peerIds.set(peer.name, show(row, 'id'));
      isLimited = row.role === 'limited';
    } catch (error) {
      if (!(error instanceof Refusal) || error.code !== 'ALREADY_EXISTS') throw error;
      const rows = await client.list('/v1/peers', 'peers');
      const member =
        rows.find((row) => row['name'] === peer.name) ??
        rows.find((row) => row['address'] === peer.address && row.role !== 'limited') ??
        rows.find((row) => !known.has(show(row, 'id')));
      if (member === undefined) throw error;
      peerIds.set(peer.name, show(member, 'id'));
    }
    const settings = {
      ...changedIn(ADDED_PEER_SETTINGS, peer),
      // A new peer does not start with the value of an absent field.
      ...(peer.forward_rules && { forward_rules: peer.forward_rules }),
      // Another run may have admitted a full member.
      ...(isLimited ? {} : limit),
      ...(peer.client_networks?.length && { covers }),
    };
    if (Object.keys(settings).length > 0) await send('PUT', `/v1/peers/${peerId(peer.name)}`, settings);
  }

  return {
    async perform(step) {
      switch (step.kind) {
        case 'bootstrap':
          return bootstrap(step.peer);
        case 'join':
          return join(step.peer);
        case 'close api':
          await send('PUT', `/v1/peers/${peerId(step.peer)}`, { api_access: 'internal' });
          return;
      }
    },
    async performTogether(steps) {
      await send('POST', '/v1/changes', changesBody(steps, peerIds, covers));
    },
  };
}
