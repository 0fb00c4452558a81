/** Writes YAML that parsers of version 1.1 (PyYAML, Ansible, Ruby) and 1.2 read alike. Commands load it on demand. */
import { type ScalarTag, type SchemaOptions, stringify } from 'yaml';

/** YAML 1.1 forbids these characters, or reads them as line breaks. */
const MUST_ESCAPE = /[\u007f-\u009f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;
/** Text that `compat` leaves plain and some parser misreads: special keys, symbols, dates, grouped digits, tabs, line breaks. */
const MUST_QUOTE = /^(=|<<|[-+]?\d[\d,._]*,[\d,._]*|yes|no|on|off|true|false|null)$|^:|^\d{4}-\d|[\t\n]/i;

const quotedText: ScalarTag = {
  tag: 'tag:yaml.org,2002:str',
  default: true,
  identify: (value) =>
    typeof value === 'string' && (MUST_QUOTE.test(value) || value.search(MUST_ESCAPE) !== -1),
  resolve: (text) => text,
  stringify: ({ value }) =>
    JSON.stringify(value).replace(
      MUST_ESCAPE,
      (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
    ),
};

/** YAML 1.1 reads `1e-7` as text, and `1.0e-7` as a number. */
const exponent: ScalarTag = {
  tag: 'tag:yaml.org,2002:float',
  default: true,
  identify: (value) => typeof value === 'number' && /^-?\de/.test(String(value)),
  test: /^-?\d\.0e[-+]\d+$/,
  resolve: (text) => Number(text),
  stringify: ({ value }) => String(value).replace('e', '.0e'),
};

export const PORTABLE: SchemaOptions = {
  compat: 'yaml-1.1',
  customTags: (tags) => [quotedText, exponent, ...tags],
};

export const toYaml = (value: unknown): string =>
  stringify(value, { ...PORTABLE, lineWidth: 0, aliasDuplicateObjects: false });

/** The text of `toYaml` for large JSON data with words as keys. Only the distinct scalars pass through the library. */
export function largeToYaml(tree: object): string {
  const entriesOf = (node: unknown) =>
    typeof node === 'object' && node !== null
      ? Object.entries(node).filter(([, one]) => one !== undefined)
      : [];
  const leaves = new Set<unknown>();
  const collect = (node: unknown): void => {
    const entries = entriesOf(node);
    if (entries.length === 0) leaves.add(node);
    for (const [, one] of entries) collect(one);
  };
  collect(tree);
  const lines = toYaml([...leaves]).split('\n');
  const texts = new Map([...leaves].map((leaf, index) => [leaf, lines[index]?.slice(2)]));
  const write = (node: unknown, newline: string): string =>
    texts.get(node) ??
    entriesOf(node)
      .map(([key, one]) => {
        const head = Array.isArray(node) ? '- ' : `${key}:${texts.has(one) ? ' ' : `${newline}  `}`;
        return head + write(one, `${newline}  `);
      })
      .join(newline);
  return `${write(tree, '\n')}\n`;
}
