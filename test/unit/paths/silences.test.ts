/** The record of a silence whose last service is deleted. */
import t from 'tap';
import { createSilenceWatch } from '../../../src/paths/silences.ts';
import { VirtualTime } from '../../simulation/virtual-clock.ts';

function silentPeer() {
  const time = new VirtualTime();
  const clock = time.clock();
  const began = clock.monotonic();
  const peer = { hasService: true, isLost: true, types: [] as string[], wait: (ms) => time.advance(ms) };
  let changes = ['dr'];
  createSilenceWatch({
    clock,
    changedPeers: () => new Set(changes.splice(0)),
    contactOf: (peerId) =>
      peer.hasService
        ? { peerId, heardAgoMs: clock.monotonic() - began, tunnel: 'fails', tcpFails: true }
        : undefined,
    isLost: () => peer.isLost,
    record: (events) => peer.types.push(...events.map(({ type }) => type)),
  }).start();
  peer.wait(30_000);
  peer.hasService = false;
  changes = ['dr'];
  return peer;
}

t.test('it lasts until gossip reaches the peer', async (t) => {
  const peer = silentPeer();
  peer.wait(30_000);
  t.strictSame(peer.types, ['peer.silence_began']);
  peer.isLost = false;
  peer.wait(1_000);
  t.strictSame(peer.types, ['peer.silence_began', 'peer.silence_ended']);
});

t.test('it ends with the service if gossip does not watch the peer', async (t) => {
  const peer = silentPeer();
  peer.isLost = false;
  peer.wait(1_000);
  t.strictSame(peer.types, ['peer.silence_began', 'peer.silence_ended']);
});
