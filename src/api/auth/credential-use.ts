import type { Logger } from 'pino';
import type { Log } from '../../../events/log/contract.ts';
import { happenedAt } from '../../../events/time/event-time.ts';
import type { Executor } from '../../commands/execute.ts';
import type { ClientId } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';

/** An event an hour and client is enough to see a forgotten credential, and an idle cluster writes none. */
const RECORD_EVERY_MS = 3_600_000;

/** When each client was last seen on this host. */
export interface CredentialUse {
  lastUsedAt(client: ClientId): string | null;
  /** Notes a request, also one with a token of another member; records it as a local event at most once an hour. */
  note(client: ClientId, request: { readonly address: string; readonly correlationId: string }): void;
}

/** Milliseconds since the epoch. */
interface Use {
  seen: number | undefined;
  /** The last that is in the log. */
  recorded: number | undefined;
}

export function createCredentialUse(deps: {
  readonly clock: Clock;
  readonly log: Log;
  readonly executor: Executor;
  readonly logger: Logger;
}): CredentialUse {
  const { clock, log, executor, logger } = deps;
  /** Filled client by client as they are asked for: a year of many clients is a hundred thousand events. */
  const uses = new Map<ClientId, Use>();

  const useOf = (client: ClientId): Use => {
    const known = uses.get(client);
    if (known !== undefined) return known;
    const filter = { entity: client, types: ['credential.used'], stream: 'local', limit: 1 } as const;
    const [last] = log.pages(filter, { reverse: true }).next().value ?? [];
    const recorded = last === undefined ? undefined : happenedAt(log, last);
    const use = { seen: recorded, recorded };
    uses.set(client, use);
    return use;
  };

  return {
    lastUsedAt(client) {
      const { seen } = useOf(client);
      return seen === undefined ? null : new Date(seen).toISOString();
    },
    note(client, { address, correlationId }) {
      const now = clock.now();
      const use = useOf(client);
      use.seen = now;
      if (now - (use.recorded ?? Number.NEGATIVE_INFINITY) < RECORD_EVERY_MS) return;
      use.recorded = now;
      log.writes.whenFree(() => {
        try {
          executor.execute({ actor: { kind: 'client', id: client, address }, correlationId }, () => ({
            events: [{ type: 'credential.used', entity: client, data: { client_id: client } }],
            result: null,
          }));
        } catch (error) {
          // A full disk must not lock the operator out; the next hour tries again.
          logger.warn({ err: error, client_id: client }, 'the use of a credential was not recorded');
        }
      });
    },
  };
}
