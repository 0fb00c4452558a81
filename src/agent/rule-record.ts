/** Records the routing rules of other programs that bear on Arctic's own, whenever they change. Such a rule is often gone when somebody asks. */
import { isDeepStrictEqual } from 'node:util';
import { MAX_RECORDED } from '../../events/catalogue/networks.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { Kernel } from '../kernel/contract.ts';
import { ruleText } from '../kernel/rt/rule-text.ts';
import { mayMistake } from '../reconcilers/firewall/foreign-mark-rules.ts';
import { comesEarly } from '../reconcilers/policy-rules.ts';

export interface RuleRecordDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly log: Pick<LogReader, 'origin' | 'pages'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly logger: { warn(fields: object, text: string): void };
}

/** A script adds its rules within this time. */
const SETTLE_MS = 200;
const TYPE = 'routing.rules_changed';

export function createRuleRecord({ kernel, clock, log, record, logger }: RuleRecordDeps) {
  let last: readonly string[] = [];
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let turn = Promise.resolve();

  async function read(): Promise<void> {
    try {
      const rules = (await kernel.rt.rules())
        .filter((rule) => comesEarly(rule) || mayMistake(rule))
        .slice(0, MAX_RECORDED.rules)
        .map(ruleText);
      if (unwatch === undefined || isDeepStrictEqual(rules, last)) return;
      last = rules;
      record([{ type: TYPE, entity: log.origin, data: { rules } }]);
    } catch (error) {
      logger.warn({ err: error }, 'could not read the routing rules of this host');
    }
  }

  return {
    start(): Promise<void> {
      const [[written] = []] = log.pages({ types: [TYPE], limit: 1 }, { reverse: true });
      if (written?.type === TYPE) last = written.data.rules;
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (!overrun && subsystem !== 'rule') return;
        cancel ??= clock.after(SETTLE_MS, () => {
          cancel = undefined;
          turn = turn.then(read);
        });
      });
      turn = read();
      return turn;
    },
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      cancel?.();
      return turn;
    },
  };
}
