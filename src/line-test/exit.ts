/** The exit's end of a line test. It enforces the bounds itself, whatever the entry does. */
import type { Logger } from 'pino';
import {
  type Bounds,
  PATIENCE_MS,
  testLimitMs,
  transferBytes,
  transferLimitMs,
  type Way,
} from '../../events/line-test.ts';
import { descriptorOf } from '../native/acknowledged-bytes.ts';
import { countBulk, sendBulk } from './bulk.ts';
import { sendCall } from './call.ts';
import type { Channel } from './channel.ts';
import { countersOf, type Host } from './host.ts';
import { Hello, Question, receive, type Welcome } from './messages.ts';
import { tune } from './socket-options.ts';

/** The longest test asks about 4,000 times, and 10 times for the counters. */
const MOST_QUESTIONS = 10_000;
const MOST_COUNTERS = 20;

interface Test {
  readonly id: string;
  readonly peerId: string;
  readonly bounds: Bounds;
  readonly endsAt: number;
  /** Each job runs once on each way. */
  readonly begun: Set<string>;
  readonly open: Map<Channel, Hello['job']>;
}

export interface Exit {
  /** Serves a connection of an authenticated peer to its end. */
  serve(channel: Channel, peerId: string, way: Way): Promise<void>;
  isBusy(): boolean;
}

export function createExit(host: Host, logger: Logger, isEntry: () => boolean): Exit {
  const { addon, clock, engine } = host;
  let current: Test | undefined;

  function end(test: Test): void {
    if (current === test) current = undefined;
    for (const channel of test.open.keys()) channel.close();
  }

  function admit(hello: Hello, peerId: string, way: Way): Test | Extract<Welcome, { refused: string }> {
    const { test: id, service, job, seconds, megabytes } = hello;
    if (!engine.configured().exits.some((one) => one.serviceId === service && one.peerId === peerId))
      return { refused: 'service' };
    if (isEntry() || (current !== undefined && current.peerId !== peerId)) return { refused: 'busy' };
    if (current?.id !== id) {
      if (job !== 'probe') return { refused: 'over' };
      // An entry runs one test at a time, so it has given up the earlier one.
      if (current !== undefined) end(current);
      const bounds = { seconds, megabytes };
      const endsAt = clock.monotonic() + testLimitMs(bounds);
      current = { id, peerId, bounds, endsAt, begun: new Set(), open: new Map() };
      logger.info({ peer: peerId, service, ...bounds }, 'a peer is testing the link to this host');
    }
    if (current.begun.has(`${way} ${job}`)) return { refused: 'over' };
    current.begun.add(`${way} ${job}`);
    return current;
  }

  async function answerProbe(channel: Channel, peerId: string): Promise<void> {
    let stopCall: (() => void) | undefined;
    try {
      for (
        let questions = 0, counted = 0;
        questions < MOST_QUESTIONS && counted < MOST_COUNTERS;
        questions++
      ) {
        const { counters, call } = await receive(channel, Question);
        if (counters) counted += 1;
        if (call) stopCall ??= sendCall(host, peerId);
        channel.send(counters ? countersOf(host, channel) : {});
      }
    } finally {
      stopCall?.();
    }
  }

  async function work(channel: Channel, job: Hello['job'], { bounds, endsAt, peerId }: Test): Promise<void> {
    const left = endsAt - clock.monotonic();
    channel.limit(job === 'probe' ? left : Math.min(left, transferLimitMs(bounds)));
    if (job === 'probe') return answerProbe(channel, peerId);
    // The samples go on after the last byte: the entry's relay notices a closed socket when it writes to it.
    if (job === 'upload') return countBulk(channel, transferBytes(bounds), clock, channel.send);
    void sendBulk(channel, transferBytes(bounds));
    await channel.skip();
  }

  return {
    async serve(channel, peerId, way) {
      channel.limit(PATIENCE_MS);
      const hello = await receive(channel, Hello);
      const test = admit(hello, peerId, way);
      if ('refused' in test) {
        channel.send(test);
        // The entry closes first, so that no reset overtakes the answer.
        return void (await channel.skip());
      }
      test.open.set(channel, hello.job);
      try {
        const congestion = way === 'ordinary' ? tune(addon, descriptorOf(channel.socket), hello.job) : null;
        channel.send({ congestion } satisfies Welcome);
        await work(channel, hello.job, test);
      } finally {
        test.open.delete(channel);
        // A test lasts as long as one of its probes.
        if (![...test.open.values()].includes('probe')) end(test);
      }
    },
    isBusy: () => current !== undefined,
  };
}
