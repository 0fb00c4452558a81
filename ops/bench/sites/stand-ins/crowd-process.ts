/** Runs the stand-ins that a file lists. They share one copy of the cluster's changes, and one fold of them. */
import { readFileSync } from 'node:fs';
import type { StoredEvent } from '../../../../events/envelope.ts';
import { createWriteQueue } from '../../../../events/log/write-queue.ts';
import { createSigner } from '../../../../events/proof/ed25519.ts';
import { peerIdOf } from '../../../../events/proof/peer-id.ts';
import { memoLast } from '../../../../projections/desired/memo.ts';
import { Fold } from '../../../../projections/fold.ts';
import { systemClock as clock, systemRandom as random } from '../../../../src/vocabulary/clock.ts';
import { createMemoryLog } from '../../../../test/simulation/memory-log.ts';
import type { Crowd } from './contract.ts';
import { startStandIn } from './stand-in.ts';

const { shops, events, hubNetwork }: Crowd = JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8'));
const signer = createSigner(random.bytes(32));
const log = createMemoryLog(
  { origin: peerIdOf(signer.publicKey), restored: events },
  { signer, clock, random },
);
const views = new Fold();
function fold(added: readonly StoredEvent[]): void {
  views.foresee(added);
  for (const event of added) views.apply(event);
}
fold(events);
log.subscribe(fold);
const digestAt = memoLast((_head: number) => views.digest());
const shared = {
  log: Object.assign(log, { writes: createWriteQueue(console.error).writes }),
  views,
  digest: () => digestAt(log.head),
  hubNetwork,
};
for (const shop of shops) await startStandIn(shop, shared);
console.log('ready');
