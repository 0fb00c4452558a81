/** The views of a closed cluster, folded without a log: two full members, and a limited shop. */

import { settled } from '../../../projections/history/replay.ts';
import type { DecisionContext } from '../../../src/commands/decision.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { random, START, TestClock } from '../local-peer.ts';
import { foldOf, History, id, peer } from '../projections/history.ts';

export const [HQ, SECOND, SHOP] = [peer(1), peer(2), peer(3)];
export const REACH = ['10.2.0.0/16', '10.3.0.0/16'];

export const AT_HQ: DecisionContext = {
  now: START,
  actor: { kind: 'client', id: id('cli', 1), address: null },
  localPeer: HQ,
  ids: createIds({ clock: new TestClock(), random }),
  fraction: () => 0,
  fence: undefined,
};

export class Sites extends History {
  constructor() {
    super();
    for (const n of [1, 2, 3]) this.runs(this.member(n), '1.9.0');
    this.license(HQ, 9);
    this.add(HQ, 'admission.closed', 'admission', {});
    this.limit(SHOP, REACH);
  }

  runs(member: PeerId, version: string): void {
    this.add(member, 'peer.updated', member, { version });
  }

  limit(member: PeerId, reach: string[] = []): void {
    const last_seq = this.events.filter(({ origin }) => origin === member).length;
    this.add(HQ, 'peer.limited', member, { last_seq, reach });
  }

  credential(origin: PeerId, n: number, name: string): void {
    const client_id = id('cli', n);
    const secret_hash = `sha256:${'A'.repeat(43)}`;
    const data = { client_id, secret_hash, license_id: 'lic_test', shared: false };
    this.add(origin, 'credential.created', client_id, { ...data, scopes: ['admin'] });
    this.add(origin, 'credential.named', client_id, { name });
  }
}

export function viewsOfSites(more: (sites: Sites) => unknown = () => {}) {
  const sites = new Sites();
  more(sites);
  return settled(foldOf(sites.events), () => [sites.events]);
}

/** `allowed`, or the text of the refusal. */
export function answerTo(decide: () => unknown): string {
  try {
    decide();
    return 'allowed';
  } catch (error) {
    if (error instanceof ArcticError) return error.message;
    throw error;
  }
}

export const ALLOWED = /^allowed$/;
