/** Records the routing rules of other programs that bear on Arctic's own, whenever they change. Such a rule is often gone when somebody asks. */
import { isDeepStrictEqual } from 'node:util';
import { MAX_RECORDED } from '../../events/catalogue/networks.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { HostSnapshot } from '../host/snapshot.ts';
import type { HostWatch } from '../host/watch.ts';
import { ruleText } from '../kernel/rt/rule-text.ts';
import { mayMistake } from '../reconcilers/firewall/foreign-mark-rules.ts';
import { comesEarly } from '../reconcilers/policy-rules.ts';

export interface RuleRecordDeps {
  readonly host: HostWatch;
  readonly log: Pick<LogReader, 'origin' | 'pages'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

const TYPE = 'routing.rules_changed';

export function createRuleRecord({ host, log, record }: RuleRecordDeps) {
  let last: readonly string[] = [];
  let unsubscribe = (): void => {};

  function review(snapshot: HostSnapshot): void {
    const rules = snapshot.rules
      .filter((rule) => comesEarly(rule) || mayMistake(rule))
      .slice(0, MAX_RECORDED.rules)
      .map(ruleText);
    if (isDeepStrictEqual(rules, last)) return;
    last = rules;
    record([{ type: TYPE, entity: log.origin, data: { rules } }]);
  }

  return {
    start(): void {
      const [[written] = []] = log.pages({ types: [TYPE], limit: 1 }, { reverse: true });
      if (written?.type === TYPE) last = written.data.rules;
      unsubscribe = host.subscribe(review);
      review(host.current());
    },
    stop: (): void => unsubscribe(),
  };
}
