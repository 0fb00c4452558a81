type Kind =
  | { readonly kind: 'name' | 'peer' | 'address'; readonly default?: undefined }
  | { readonly kind: 'peers'; readonly default: readonly []; readonly max: number }
  | { readonly kind: 'boolean'; readonly default: boolean }
  | { readonly kind: 'number'; readonly default: number; readonly max: number }
  | { readonly kind: 'integer'; readonly default?: number; readonly min: number; readonly max: number }
  /** With the default null, the flag also takes `any`. */
  | { readonly kind: 'choice'; readonly default: string | null; readonly choices: readonly string[] }
  | { readonly kind: 'cidr'; readonly default: null; readonly family?: 'ipv4' | 'ipv6' }
  | { readonly kind: 'site'; readonly default: null }
  /** The flag of `networks` refuses an empty item. */
  | { readonly kind: 'list' | 'networks'; readonly default?: readonly [] };

export type Description = Kind & {
  /** CLI flag without dashes, if it is not the field, and its placeholder in help. */
  readonly flag?: string;
  readonly placeholder?: string;
  /** Label in the output of `get`. */
  readonly title?: string;
  readonly help: string;
  /** In cluster.yaml. */
  readonly required?: true;
  /**
   * Required in a new row: the first release that knows the setting with all its values. The gate holds the setting back until
   * every member runs that release. It is written with the event type that the entity's settings share.
   */
  readonly since?: string;
  /** A limited member may change this shared setting of its own services and routes. */
  readonly forLimited?: true;
  /** The event type of a setting that v1.4.0 lacks. Such a setting stays out of the digest. `rowsOf` sets it for a row with `since`. */
  readonly added?: { readonly event: string };
};

export type Row<Field extends string = string> = Description & {
  readonly field: Field;
  readonly flag: string;
};

export const rowsOf = <Field extends string, More>(
  table: Readonly<Record<Field, Description & More>>,
  entity?: 'service' | 'route' | 'peer' | 'site',
) =>
  (Object.keys(table) as Field[]).map((field) => ({
    flag: field.replaceAll('_', '-'),
    ...(table[field].since && { added: { event: `${entity}.settings_set` } }),
    ...table[field],
    field,
  }));

/** The rows that are not in the event which creates their entity. */
export const addedRows = <One extends Description>(rows: readonly One[]) =>
  rows.filter((row): row is One & Required<Pick<Description, 'added'>> => row.added !== undefined);

/** `Peer` and `Address` are branded inside the agent, and plain text in requests and files. */
export type ValueOf<One extends Kind, Peer = string, Address = string> = {
  name: string;
  address: string;
  peer: Peer;
  peers: readonly Peer[];
  boolean: boolean;
  number: number;
  integer: number;
  choice: One extends { readonly choices: readonly (infer Choice)[] } ? Choice : never;
  cidr: Address | null;
  site: string | null;
  list: readonly string[];
  networks: readonly string[];
}[One['kind']];

export const isDefault = (setting: Kind, value: unknown): boolean =>
  value == null || value === setting.default || (Array.isArray(setting.default) && String(value) === '');

/** The settings in `values` that pass the test, in the order of the table. */
export function settingsIn<Field extends string, Values extends Partial<Record<Field, unknown>>>(
  rows: readonly Row<Field>[],
  values: Values,
  passes: (row: Row<Field>, value: unknown) => boolean = (_, value) => value !== undefined,
) {
  const found: Record<string, unknown> = {};
  for (const row of rows) if (passes(row, values[row.field])) found[row.field] = values[row.field];
  return found as { readonly [One in Field & keyof Values]?: Exclude<Values[One], undefined> };
}

/** The settings in `values` that differ from their defaults. */
export const changedIn = <Field extends string, Values extends Partial<Record<Field, unknown>>>(
  rows: readonly Row<Field>[],
  values: Values,
) =>
  settingsIn(rows, values, (row, value) => !isDefault(row, value)) as {
    readonly [One in Field & keyof Values]?: NonNullable<Values[One]>;
  };
