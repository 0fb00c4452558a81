/** Writes the log of a hub with a year of history, and its copies of the branches' records. The pages of the copies are not signed. */
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openLog } from '../../../events/log/log.ts';
import { openDatabase } from '../../../events/log/schema.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { Fold } from '../../../projections/fold.ts';
import { readVersion } from '../../../src/version.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { systemRandom as random, systemClock } from '../../../src/vocabulary/clock.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { formatHlc, isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { closedBranch, networkOfBranch } from '../../../test/closed-branches.ts';

const DAY_MS = 86_400_000;
/** Each site has an outage every month. Every agent restarts each quarter, and a site's networks change every third day. */
const DAYS = { outage: 30, restart: 91, change: 3 };
const OUTAGE_MS = 60_000;

const event = (type: string, entity: string, data: object) => ({ type, entity, data }) as AnyNewEvent;
const passes = ['firewall', 'tproxy', 'iptun'].map((reconciler) =>
  event('reconcile.applied', `reconciler:${reconciler}`, {
    reconciler,
    digest: '0'.repeat(64),
    position: 1,
    changes: 1,
  }),
);
const start = (host: string) => [
  event('agent.started', host, { version: readVersion(), node: '', kernel: '' }),
  ...passes,
];

/** The events of one end at the start of an outage, and at its end. */
function outage(
  host: string,
  peer: string,
  service: string,
  ms: number,
): readonly (readonly AnyNewEvent[])[] {
  const [ages, reason] = [{ heard_ago_ms: 3_000, noticed_ago_ms: 2_000 }, 'no response'];
  const condition = {
    code: 'peer-unreachable',
    severity: 'critical',
    subject: peer,
    text: reason,
    since: isoTime(ms),
  };
  return [
    [
      event('peer.silence_began', peer, ages),
      event('peer.unreachable', peer, { peer_id: peer, reason }),
      ...['service.unreachable', 'service.tunnel_down'].map((type) => event(type, service, { reason })),
      event('condition.identified', host, {
        code: condition.code,
        subject: peer,
        about: { kind: 'peer', id: peer, name: peer },
      }),
      event('condition.began', host, condition),
    ],
    [
      event('peer.silence_ended', peer, {
        heard_ago_ms: OUTAGE_MS + 3_000,
        noticed_ago_ms: OUTAGE_MS + 2_000,
        ended_ago_ms: 500,
      }),
      event('peer.reachable', peer, { peer_id: peer }),
      ...['service.reachable', 'service.tunnel_up'].map((type) => event(type, service, {})),
      event('condition.ended', host, { ...condition, until: isoTime(ms + OUTAGE_MS), times: 1 }),
    ],
  ];
}

export async function writeYear(path: string, count: number): Promise<void> {
  const first = Date.now() - 366 * DAY_MS;
  let now = first;
  const clock = { ...systemClock, now: () => now };
  const [signer, ids] = [createSigner(random.bytes(32)), createIds({ clock, random })];
  const connect: typeof openDatabase = (...given) => {
    const db = openDatabase(...given);
    db.pragma('synchronous = OFF');
    return db;
  };
  const log = openLog({ path }, { signer, clock, random, connect, onError: console.error });
  const [hub, fold, actor] = [log.origin, new Fold(), { kind: 'system', id: null, address: null } as const];
  function append(events: readonly AnyNewEvent[]) {
    const stored = log.append(events, { actor, correlationId: `cor_${ids.ulid()}` });
    for (const one of stored) fold.apply(one);
    return stored;
  }

  const [cluster_id, hub_id] = [`clu_${ids.ulid()}`, `site_${ids.ulid()}`];
  append([
    event('cluster.created', cluster_id, {
      cluster_id,
      customer_id: `cust_${ids.ulid()}`,
      name: null,
      description: null,
    }),
    event('peer.registered', hub, {
      ...{
        peer_id: hub,
        public_key: Buffer.from(signer.publicKey).toString('base64'),
        name: 'hq',
        cluster_id,
      },
      ...{
        address: '192.0.2.1:8080',
        endpoints: [],
        api_access: 'open',
        license_id: `lic_${ids.ulid()}`,
        version: readVersion(),
      },
    }),
    event('site.created', hub_id, { name: 'hq' }),
    event('peer.site_set', hub, { site_id: hub_id }),
    event('peer.client_networks_set', hub, { client_networks: ['10.0.0.0/24'] }),
    event('site.layout_set', 'sites', { hub_id, branches_reach: 'all' }),
    event('site.services_retired', 'sites', {}),
  ]);
  const branches = Array.from({ length: count }, (_, number) => {
    now += 60_000;
    const events = closedBranch(number, [hub], ids, random).filter(({ type }) => /^(peer|site)\./.test(type));
    return { id: append(events)[0]?.entity as PeerId, pages: 0, position: 0, seq: 0, changes: 0, ms: 0 };
  });

  /** A page with the changes that the branch lacked, and then its own events. */
  function copy(branch: (typeof branches)[number], events: readonly AnyNewEvent[]): void {
    const { id: origin, position, changes } = branch;
    const { seq = 0, hash } = log.chains().find(({ stream }) => stream === 'config') ?? {};
    const envelope = {
      origin,
      stream: 'local',
      version: 1,
      actor,
      correlation_id: 'cor',
      prev_hash: '0'.repeat(64),
    };
    const lines = [
      { kind: 'page', peer_id: origin, after: [position, branch.ms, ''], is_last: true },
      ...(seq > changes
        ? [
            {
              kind: 'changes',
              recorded_ms: now,
              origin: hub,
              first_seq: changes + 1,
              count: seq - changes,
              hash,
            },
          ]
        : []),
      ...events.map((one, at) => ({
        ...{ kind: 'event', recorded_ms: now },
        event: { ...envelope, ...one, id: `evt_${ids.ulid()}`, seq: ++branch.seq, hlc: formatHlc(now, at) },
      })),
    ];
    const entry = { number: branch.pages + 1, parent: branch.pages, until: now, state: '{}' };
    log.copies.add(origin, entry, {
      signature: '',
      text: lines.map((line) => `${JSON.stringify(line)}\n`).join(''),
    });
    Object.assign(branch, {
      pages: entry.number,
      position: position + seq - changes + events.length,
      changes: seq,
      ms: now,
    });
  }
  const serviceOf = (entry: string, exit: string): string =>
    fold.services.list().find((one) => one.source_peer_id === entry && one.target_peer_id === exit)?.id ?? '';

  for (let day = 1; day <= 365; day += 1) {
    now = first + day * DAY_MS + 3_600_000;
    if (day % DAYS.restart === 1) {
      const restart = (host: string) => [
        ...(day > 1 ? [event('agent.stopped', host, { reason: 'upgrade' })] : []),
        ...start(host),
      ];
      append(restart(hub));
      for (const branch of branches) copy(branch, restart(branch.id));
    }
    if (day % DAYS.change === 2) {
      const client_networks = [networkOfBranch(day % count), `172.${16 + (day >> 8)}.${day & 255}.0/24`];
      append([
        event('peer.client_networks_set', branches[day % count]?.id ?? '', { client_networks }),
        ...passes,
      ]);
      for (const branch of branches) copy(branch, passes.slice(0, 1));
    }
    for (const branch of branches.filter((_, at) => at % DAYS.outage === day % DAYS.outage)) {
      now += 600_000;
      const [there, back] = [
        outage(hub, branch.id, serviceOf(hub, branch.id), now),
        outage(branch.id, hub, serviceOf(branch.id, hub), now),
      ];
      append(there[0] ?? []);
      now += OUTAGE_MS;
      append(there[1] ?? []);
      now -= OUTAGE_MS;
      copy(branch, back[0] ?? []);
      now += OUTAGE_MS;
      copy(branch, back[1] ?? []);
    }
  }
  await log.indexed();
  log.close();
}
