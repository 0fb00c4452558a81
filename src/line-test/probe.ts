/** The entry's end of a probe: a connection that times small questions. */
import type { Clock } from '../vocabulary/clock.ts';
import type { Channel } from './channel.ts';
import { Counters, checked } from './messages.ts';

export interface Ping {
  readonly sentAt: number;
  readonly ms: number;
}

export interface Probe {
  /** Pings at a steady pace, without waiting for answers. The list grows as they come. */
  ping(everyMs: number): { readonly answered: readonly Ping[]; stop(): void };
  askForCall(): void;
  /** The counters of the entry and the exit, once all earlier pings are answered; undefined if that takes until `deadline`. */
  counters(deadline: number): Promise<{ readonly entry: Counters; readonly exit: Counters } | undefined>;
}

export function createProbe(channel: Channel, clock: Clock, own: () => Counters): Probe {
  const waiting: ((answer: unknown) => void)[] = [];
  const ask = (question: object, onAnswer: (answer: unknown) => void): void => {
    waiting.push(onAnswer);
    channel.send(question);
  };
  const closed = (async () => {
    for (;;) {
      const answer = await channel.message();
      const next = waiting.shift();
      if (next === undefined) throw new SyntaxError('a reply matches no request');
      next(answer);
    }
  })().catch(channel.close);

  return {
    ping(everyMs) {
      const answered: Ping[] = [];
      let cancel = (): void => {};
      (function send() {
        const sentAt = clock.monotonic();
        cancel = clock.after(everyMs, send);
        ask({}, () => answered.push({ sentAt, ms: clock.monotonic() - sentAt }));
      })();
      return { answered, stop: () => cancel() };
    },
    askForCall: () => ask({ call: true }, () => {}),
    counters: (deadline) =>
      new Promise((resolve) => {
        const giveUp = () => resolve(undefined);
        const cancel = clock.after(Math.max(0, deadline - clock.monotonic()), giveUp);
        void closed.then(cancel).then(giveUp);
        ask({ counters: true }, (answer) => resolve({ exit: checked(Counters, answer), entry: own() }));
      }),
  };
}
