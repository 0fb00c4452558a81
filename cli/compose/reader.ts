import { type Alias, isAlias, isMap, isPair, isScalar, isSeq, type Node } from 'yaml';
import { didYouMean, nearest } from '../../src/vocabulary/text/suggest.ts';
import type { Fault, Range } from './diagnostic.ts';
import { interpolate, type Variables } from './interpolation.ts';

/** A value with the place it stands at. */
export interface Placed<T> {
  readonly value: T;
  readonly at: Range;
}

export interface Entry {
  readonly key: Range;
  /** Undefined for `key:` with nothing behind it. */
  readonly value: Node | undefined;
}

export interface Mapping {
  readonly at: Range;
  readonly entries: ReadonlyMap<string, Entry>;
  /** Keys that were misspelt, as they were meant: they are not missing too. */
  readonly meant: ReadonlySet<string>;
}

/** A reader that goes on after a fault would bury the first one under its consequences. */
export const MOST_FAULTS = 20;

const UNQUOTE = '; remove the quotes, which make it text';

/** Takes typed values out of a parsed YAML document and collects what does not fit, with its place. */
export class Reader {
  readonly faults: Fault[] = [];
  readonly #targets: ReadonlyMap<Alias, Node>;
  readonly #variables: Variables;

  constructor(targets: ReadonlyMap<Alias, Node>, variables: Variables) {
    this.#targets = targets;
    this.#variables = variables;
  }

  refuse(at: Range, message: string): undefined {
    if (this.faults.length < MOST_FAULTS) this.faults.push({ at, message });
    return undefined;
  }

  rangeOf(node: Node | undefined, otherwise: Range): Range {
    const range = node?.range;
    if (range === undefined || range === null) return otherwise;
    return { start: range[0], end: Math.max(range[0] + 1, range[1]) };
  }

  /** A mapping with no other keys than these. */
  mapping(node: Node | undefined, what: string, parent: Range, keys: readonly string[]): Mapping | undefined {
    if (this.faults.length === MOST_FAULTS) return undefined;
    const found = this.#resolve(node, parent);
    const at = this.rangeOf(found, parent);
    if (!isMap(found)) return this.refuse(at, `${what} must be a mapping (key: value)`);
    const entries = new Map<string, Entry>();
    const meant = new Set<string>();
    for (const pair of found.items) {
      if (!isPair(pair)) continue;
      const key = isScalar(pair.key) ? pair.key : undefined;
      const place = this.rangeOf(key, at);
      const name = key === undefined ? '' : String(key.value);
      if (!keys.includes(name)) {
        meant.add(nearest(name, keys) ?? '');
        this.refuse(
          place,
          name === '<<'
            ? 'merge keys (<<) are not supported'
            : found.flow && pair.value === null && entries.size > 0
              ? `${what} has no key '${name}'. Inside {...}, a comma ends the value, so write a list as [..., ${name}]`
              : `${what} has no key '${name}'.${didYouMean(name, keys)} It takes ${keys.join(', ')}`,
        );
      } else entries.set(name, { key: place, value: nodeOf(pair.value) });
    }
    return { at, entries, meant };
  }

  list(entry: Entry | undefined, what: string): readonly { readonly node: Node | undefined; at: Range }[] {
    if (entry === undefined) return [];
    const found = this.#resolve(entry.value, entry.key);
    if (found === undefined || (isScalar(found) && found.value === null)) return [];
    const at = this.rangeOf(found, entry.key);
    if (!isSeq(found)) {
      this.refuse(at, `${what} must be a list (lines that begin with '- ')`);
      return [];
    }
    return found.items.map((item) => {
      const node = nodeOf(item);
      return { node, at: this.rangeOf(node, at) };
    });
  }

  text(from: Mapping, key: string, what: string): Placed<string> | undefined {
    const found = this.#scalar(from, key, what);
    if (found === undefined) return undefined;
    if (typeof found.value === 'string') return { value: found.value, at: found.at };
    return this.refuse(found.at, `${what}.${key} must be text; put it in quotes`);
  }

  /** A list of at most `max` different texts. */
  texts(from: Mapping, key: string, what: string, max: number): Placed<readonly string[]> | undefined {
    const entry = from.entries.get(key);
    if (entry === undefined) return undefined;
    const value = this.list(entry, `${what}.${key}`).flatMap(({ node, at }) => {
      const item = { ...from, entries: new Map([[key, { key: at, value: node }]]) };
      return this.text(item, key, what)?.value ?? [];
    });
    if (value.length <= max && new Set(value).size === value.length) return { value, at: entry.key };
    return this.refuse(entry.key, `${what}.${key} takes at most ${max} entries, each once`);
  }

  /** One text or number, or a list of them, as texts. A key without a value is refused. */
  words(from: Mapping, key: string, what: string): Placed<readonly string[]> | undefined {
    const entry = from.entries.get(key);
    if (entry === undefined) return undefined;
    const faults = this.faults.length;
    const isList = isSeq(this.#resolve(entry.value, entry.key));
    const items = isList ? this.list(entry, `${what}.${key}`) : [{ node: entry.value, at: entry.key }];
    const value = items.map(({ node, at }) =>
      String(
        this.#scalar({ ...from, entries: new Map([[key, { key: at, value: node }]]) }, key, what)?.value ??
          '',
      ),
    );
    if (this.faults.length > faults) return undefined;
    const at = this.rangeOf(entry.value, entry.key);
    return value.includes('') ? this.refuse(entry.key, `${what}.${key} has an empty value`) : { value, at };
  }

  number(
    from: Mapping,
    key: string,
    what: string,
    bounds: { readonly min: number; readonly max: number; readonly whole: boolean },
  ): Placed<number> | undefined {
    const found = this.#scalar(from, key, what);
    if (found === undefined) return undefined;
    const { at } = found;
    const digits = typeof found.value === 'string' && /^[+-]?\d+(\.\d+)?$/.test(found.value);
    const value = digits ? Number(found.value) : found.value;
    const fits =
      typeof value === 'number' &&
      Number.isFinite(value) &&
      value >= bounds.min &&
      value <= bounds.max &&
      (!bounds.whole || /^[+-]?\d+$/.test(String(found.value)));
    if (fits) return { value, at };
    const kind = bounds.whole ? 'a whole number' : 'a number';
    return this.refuse(at, `${what}.${key} must be ${kind} from ${bounds.min} to ${bounds.max}`);
  }

  boolean(from: Mapping, key: string, what: string): Placed<boolean> | undefined {
    const found = this.#scalar(from, key, what);
    if (found === undefined) return undefined;
    const { value, at, filled } = found;
    if (typeof value === 'boolean') return { value, at };
    const word = value === 'true' || value === 'false';
    if (filled && word) return { value: value === 'true', at };
    return this.refuse(at, `${what}.${key} must be true or false${word ? UNQUOTE : ''}`);
  }

  choice<C extends string>(
    from: Mapping,
    key: string,
    what: string,
    choices: readonly C[],
  ): Placed<C> | undefined {
    const found = this.#scalar(from, key, what);
    if (found === undefined) return undefined;
    const chosen = choices.find((one) => one === String(found.value).toLowerCase());
    if (chosen !== undefined) return { value: chosen, at: found.at };
    const hint = didYouMean(String(found.value), choices);
    return this.refuse(
      found.at,
      `${what}.${key} must be ${choices.join(' or ')}${hint === '' ? '' : `.${hint}`}`,
    );
  }

  /**
   * The value with its variables put in; undefined when it is not there (or is `null`), or was refused. `filled`: it had
   * variables, so it is text whatever is wanted, with quotes or without.
   */
  #scalar(
    from: Mapping,
    key: string,
    what: string,
  ): (Placed<unknown> & { readonly filled: boolean }) | undefined {
    const entry = from.entries.get(key);
    if (entry === undefined) return undefined;
    const node = this.#resolve(entry.value, entry.key);
    const at = this.rangeOf(node, entry.key);
    if (node === undefined) return undefined;
    if (!isScalar(node)) return this.refuse(at, `${what}.${key} must be a single value`);
    if (node.value === null) return undefined;
    if (typeof node.value === 'bigint' || typeof node.value === 'object' || typeof node.value === 'symbol')
      return this.refuse(at, `${what}.${key} must be plain text, a number, true or false`);
    // As a number, 10.000 would be ten, whatever its writer meant.
    if (typeof node.value === 'number' && /^\d+\.\d+$/.test(node.source ?? ''))
      return { value: node.source, at, filled: false };
    if (typeof node.value !== 'string' || !node.value.includes('$'))
      return { value: node.value, at, filled: false };
    const result = interpolate(node.value, this.#variables);
    if ('fault' in result) return this.refuse(at, result.fault);
    return { value: result.text, at, filled: true };
  }

  #resolve(node: Node | undefined, at: Range): Node | undefined {
    if (!isAlias(node)) return node;
    const target = this.#targets.get(node);
    if (target === undefined) this.refuse(this.rangeOf(node, at), `there is no anchor &${node.source}`);
    return target;
  }
}

const nodeOf = (value: unknown): Node | undefined =>
  isScalar(value) || isMap(value) || isSeq(value) || isAlias(value) ? value : undefined;
