import { addsRule, endsRule } from '../../events/access-rules.ts';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { type AccessTerms, hasExpired } from '../../src/vocabulary/access.ts';
import { memoLast } from '../desired/memo.ts';
import type { AccessNumbers, AccessRuleView } from '../views.ts';
import { numberClass, RANK_STEP } from './routes.ts';
import { compareStamps, type Stamp, timeOf } from './stamp.ts';

interface Added {
  readonly key: string;
  readonly stamp: Stamp;
  readonly data: EventData['access.extended_rule_added'];
}

const oldestFirst = (a: Added, b: Added): number => compareStamps(a.stamp, b.stamp);

/** A rule is added once and deleted once, and a deletion wins. Older agents lack the rules, so they are in no digest. */
export class AccessRules implements AccessNumbers {
  readonly #added = new Map<string, Added>();
  readonly #deleted = new Set<string>();
  /** The rules that proposed each number, oldest first. Deleted ones stay, so that a number is never used again. */
  readonly #proposals = new Map<number, readonly Added[]>();
  #next = 1;
  /** The time that `endRules` was given last. A fold of the past has none, and ends a rule with its event. */
  #now = 0;
  #stored: readonly AccessRuleView[] | undefined;
  #list: readonly AccessRuleView[] | undefined;

  apply(event: AnyEvent, stamp: Stamp): void {
    if (addsRule(event)) this.#add({ key: event.entity, stamp, data: event.data });
    if (endsRule(event)) this.#deleted.add(event.entity);
    [this.#stored, this.#list] = [undefined, undefined];
  }

  /** Leaves the rules that have expired by now out of the list. True if that changes it. */
  endRules(now: number): boolean {
    const differs = this.expiring().some((rule) => hasExpired(rule, now) !== hasExpired(rule, this.#now));
    this.#now = now;
    if (differs) this.#list = undefined;
    return differs;
  }

  expiring(): readonly AccessRuleView[] {
    return this.#expiringOf(this.#all());
  }
  readonly #expiringOf = memoLast((all: readonly AccessRuleView[]) =>
    all.filter(({ expires_at }) => expires_at !== undefined),
  );

  #all(): readonly AccessRuleView[] {
    this.#stored ??= [...this.#added.values()].sort(oldestFirst).flatMap(({ key }) => this.get(key) ?? []);
    return this.#stored;
  }

  /** If a malformed history adds one key twice, the earlier event counts. */
  #add(rule: Added): void {
    const known = this.#added.get(rule.key);
    if (known !== undefined && oldestFirst(known, rule) <= 0) return;
    if (known !== undefined) {
      const left = this.#rivalsOf(known.data.number).filter((one) => one !== known);
      this.#proposals.set(numberClass(known.data.number), left);
    }
    this.#added.set(rule.key, rule);
    const number = numberClass(rule.data.number);
    this.#proposals.set(number, [...this.#rivalsOf(number), rule].sort(oldestFirst));
    this.#next = Math.max(this.#next, number + 1);
  }

  #rivalsOf(number: number): readonly Added[] {
    return this.#proposals.get(numberClass(number)) ?? [];
  }

  get next(): number {
    return this.#next;
  }

  numberOf(key: string): number | undefined {
    const rule = this.#added.get(key);
    return rule && numberClass(rule.data.number) + this.#rivalsOf(rule.data.number).indexOf(rule) * RANK_STEP;
  }

  meaningsOf(number: number): readonly string[] {
    return this.#rivalsOf(number)
      .slice(Math.floor((number - 1) / RANK_STEP))
      .map(({ key }) => key);
  }

  get(key: string): AccessRuleView | undefined {
    return this.#deleted.has(key) ? undefined : this.addedAs(key);
  }

  addedAs(key: string): AccessRuleView | undefined {
    const rule = this.#added.get(key);
    if (rule === undefined) return undefined;
    const { number: _, reason, ...terms } = rule.data;
    const id = this.numberOf(key) as number;
    return { key, id, ...(terms as AccessTerms), reason, created_at: timeOf(rule.stamp.hlc) };
  }

  list(): readonly AccessRuleView[] {
    this.#list ??= this.#all().filter((rule) => !hasExpired(rule, this.#now));
    return this.#list;
  }

  dump(): unknown {
    return [[...this.#added.values()], [...this.#deleted]];
  }

  load(from: unknown): void {
    const [added, deleted] = from as [Added[], string[]];
    for (const rule of added) this.#add(rule);
    for (const key of deleted) this.#deleted.add(key);
  }
}
