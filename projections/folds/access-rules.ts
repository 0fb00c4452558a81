import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { AccessTerms } from '../../src/vocabulary/access.ts';
import type { AccessNumbers, AccessRuleView } from '../views.ts';
import { numberClass, RANK_STEP } from './routes.ts';
import { compareStamps, type Stamp, timeOf } from './stamp.ts';

interface Added {
  readonly key: string;
  readonly stamp: Stamp;
  readonly data: EventData['access.rule_added'];
}

const oldestFirst = (a: Added, b: Added): number => compareStamps(a.stamp, b.stamp);

/** A rule is added once and deleted once, and a deletion wins. Older agents lack the rules, so they are in no digest. */
export class AccessRules implements AccessNumbers {
  readonly #added = new Map<string, Added>();
  readonly #deleted = new Set<string>();
  /** The rules that proposed each number, oldest first. Deleted ones stay, so that a number is never used again. */
  readonly #proposals = new Map<number, readonly Added[]>();
  #next = 1;
  #list: readonly AccessRuleView[] | undefined;

  apply(event: AnyEvent, stamp: Stamp): void {
    if (event.type === 'access.rule_added') this.#add({ key: event.entity, stamp, data: event.data });
    if (event.type === 'access.rule_deleted') this.#deleted.add(event.entity);
    this.#list = undefined;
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
    const rule = this.#added.get(key);
    if (rule === undefined || this.#deleted.has(key)) return undefined;
    const { number: _, reason, ...terms } = rule.data;
    const id = this.numberOf(key) as number;
    return { key, id, ...(terms as AccessTerms), reason, created_at: timeOf(rule.stamp.hlc) };
  }

  list(): readonly AccessRuleView[] {
    this.#list ??= [...this.#added.values()].sort(oldestFirst).flatMap(({ key }) => this.get(key) ?? []);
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
