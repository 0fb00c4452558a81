/** An engine in a process of its own, led by its parent over IPC. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { TproxyConfig, TproxyEngine } from '../../../src/engines/tproxy/contract.ts';
import { createTproxyEngine } from '../../../src/engines/tproxy/engine.ts';
import type { RelayOptions } from '../../../src/engines/tproxy/relay-options.ts';
import { loadAddon } from '../../../src/native/addon.ts';
import { loadRelayAddon } from '../../../src/native/relay/addon.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { createTestKeys } from './keys.ts';

export type HostCall =
  | {
      readonly verb: 'start';
      readonly config: TproxyConfig;
      readonly listenPort: number;
      readonly carrierPort: number;
      /** What differs from the defaults. */
      readonly options?: Partial<RelayOptions>;
    }
  | { readonly verb: 'configure'; readonly config: TproxyConfig }
  | { readonly verb: 'configured' }
  | {
      readonly verb: 'session';
      readonly sessionId: string;
      readonly key: string;
      readonly peerId: string;
      readonly initiator: boolean;
    }
  | { readonly verb: 'retire'; readonly sessionId: string; readonly reason: 'renewed' | 'removed' }
  | { readonly verb: 'stats' }
  | { readonly verb: 'silent' }
  /** How often the relay has asked about this host's own ports. */
  | { readonly verb: 'questions' }
  | { readonly verb: 'flows'; readonly serviceId?: string }
  /** The next `start` takes the parcel over, unless `drop` closes it before. Answers whether there is one. */
  | { readonly verb: 'hand-over' }
  | { readonly verb: 'drop' }
  | { readonly verb: 'stop'; readonly graceMs: number };

export interface HostReply {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
}

const write = (level: string) => (fields: object, text: string) => {
  if (process.env['ENGINE_LOG'] !== undefined) console.error(level, text, fields);
};
const logger = { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error') };
const keys = createTestKeys();
let engine: TproxyEngine | undefined;
let parcel: number | undefined;
let questions = 0;
let verdicts = Promise.resolve(undefined);

function create(options: RelayOptions): TproxyEngine {
  return createTproxyEngine(
    { ...options, sockets: { ownMark: 0x41f0_0001 } },
    {
      addon: loadAddon(),
      relay: loadRelayAddon(process.env['ARCTIC_RELAY_ADDON']),
      keys,
      // The lab's exit has no firewall.
      ownServices() {
        questions += 1;
        verdicts = verdicts.then(() => sleep(Number(process.env['OWN_VERDICT_MS'] ?? 0), undefined));
        return verdicts;
      },
      clock: systemClock,
      logger,
    },
  );
}

async function handle(call: HostCall): Promise<unknown> {
  switch (call.verb) {
    case 'start':
      engine = create({
        listenPort: call.listenPort,
        carrierPort: call.carrierPort,
        threads: Number(process.env['RELAY_THREADS'] ?? 1),
        ...call.options,
      });
      engine.configure(call.config);
      await engine.start(parcel);
      parcel = undefined;
      engine.adopt();
      return engine.listenPort;
    case 'configure':
      return engine?.configure(call.config);
    case 'configured':
      return engine?.configured();
    case 'session':
      return keys.set({ ...call, key: Buffer.from(call.key, 'hex') });
    case 'retire':
      return keys.retire(call.sessionId, call.reason);
    case 'stats':
      return engine?.stats();
    case 'silent':
      return engine?.silentOverKcp();
    case 'questions':
      return questions;
    case 'flows':
      return engine?.flows(call.serviceId);
    case 'hand-over':
      parcel = await engine?.handOver();
      return parcel !== undefined;
    case 'drop':
      if (parcel !== undefined) loadAddon().close(parcel);
      parcel = undefined;
      return undefined;
    case 'stop':
      return engine?.stop(call.graceMs);
  }
}

process.on('message', (call: HostCall & { id: number }) => {
  handle(call).then(
    (result) => process.send?.({ id: call.id, result }),
    (error: unknown) =>
      process.send?.({ id: call.id, error: error instanceof Error ? error.message : String(error) }),
  );
});
// The test is gone.
process.on('disconnect', () => process.exit(1));
