import t from 'tap';
import type { ArcticEvent } from '../../../events/envelope.ts';
import { createAnnouncement, placeOf } from '../../../src/commands/announcement.ts';
import { decideAdmitPeer, decideUpdatePeer } from '../../../src/commands/peers.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import { newIdentity } from '../local-peer.ts';
import { createGiven } from './given.ts';

t.test('a start tells the others what is new about the host, and nothing else', async (t) => {
  const { bootstrap, run, log, views, clock, ids, identity, executor } = createGiven(t);
  const { peerId } = identity;
  /** Timers run when the test says so. */
  const waiting: (() => void)[] = [];
  const isActive = { now: true };
  const isHeld = { now: false };
  const faults: unknown[] = [];
  const start = (version: string, address?: string, scheme: 'http' | 'https' = 'http') => {
    const announcement = createAnnouncement(
      {
        peerId,
        version,
        scheme,
        advertised: address === undefined ? undefined : { address, endpoints: [`${scheme}://${address}`] },
      },
      {
        clock: {
          now: () => clock.now(),
          monotonic: () => clock.monotonic(),
          after: (_ms, again) => {
            waiting.push(again);
            return () => {};
          },
        },
        ids,
        log,
        views,
        executor: {
          execute(request, decide) {
            if (isHeld.now) throw new ArcticError('UNAVAILABLE', 'the log is compared first.');
            return executor.execute(request, decide);
          },
        },
        isActive: () => isActive.now,
        onError: (error) => faults.push(error),
      },
    );
    announcement.start();
  };
  const told = () =>
    log
      .read({ types: ['peer.updated'], entity: peerId })
      .filter(({ actor }) => actor.kind === 'system')
      .map((event) => (event as ArcticEvent<'peer.updated'>).data);

  start('1.5.0', '192.0.2.1:8080');
  t.same(told(), [], 'not bootstrapped');
  bootstrap();
  start('1.5.0', '192.0.2.1:8080');
  start('1.5.0');
  t.same(told(), [], 'all is known');
  start('1.6.0');
  t.same(told(), [{ version: '1.6.0' }], 'an upgrade; a host without peers waits for nobody');

  const other = newIdentity();
  run((now, at) =>
    decideAdmitPeer(
      now,
      {
        peer_id: other.peerId,
        public_key: Buffer.from(other.publicKey).toString('base64'),
        name: 'exit',
        address: '192.0.2.2:8080',
        endpoints: [],
        invited: true,
      },
      at,
    ),
  );
  isActive.now = false;
  start('1.6.0', 'new.example:8080');
  t.equal(told().length, 1, 'nobody answers yet, who may hold what this log has forgotten');
  isActive.now = true;
  isHeld.now = true;
  waiting.shift()?.();
  t.equal(told().length, 1, 'the logs are being compared');
  isHeld.now = false;
  waiting.shift()?.();
  t.same(told().at(-1), {
    address: 'new.example:8080',
    endpoints: ['http://new.example:8080', 'http://192.0.2.1:8080'],
  });
  t.equal(views.peers.get(peerId)?.address, 'new.example:8080');

  run((now, at) => decideUpdatePeer(now, peerId, { address: '198.51.100.1:8080' }, at));
  start('1.6.0', 'new.example:8080');
  t.equal(told().length, 2, 'what an operator has set since stands');
  const toldNewcomers = (address: string) =>
    placeOf(peerId, { address, endpoints: [] }, { log, views }).address;
  t.equal(toldNewcomers('new.example:8080'), '198.51.100.1:8080', 'for newcomers, too');
  start('1.6.0', 'newer.example:8080');
  t.equal(views.peers.get(peerId)?.address, 'newer.example:8080', 'until the setting is another one');
  t.equal(
    toldNewcomers('moved.example:8080'),
    'moved.example:8080',
    'its own word is followed by a newer one',
  );

  start('1.6.0', undefined, 'https');
  const secure = ['https://newer.example:8080', 'https://new.example:8080', 'https://192.0.2.1:8080'];
  t.same(told().at(-1), { endpoints: secure }, 'it was given a certificate');
  const proxy = ['http://proxy.example:80'];
  run((now, at) => decideUpdatePeer(now, peerId, { endpoints: proxy }, at));
  start('1.6.0', undefined, 'https');
  t.same(views.peers.get(peerId)?.endpoints, proxy, 'what an operator has set since stands here, too');
  t.same([waiting, faults], [[], []]);
});
