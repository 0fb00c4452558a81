/** The format of the bundle that `audit export --all` writes (ops/docs/audit-format.md): its index, its sums and its seal. Pure. */
import { type Static, Type } from 'typebox';
import { Value } from 'typebox/value';
import { PeerIdField, TimestampField } from '../../events/catalogue/fields.ts';
import { parseBounded } from '../vocabulary/json-limits.ts';

export const BUNDLE_FORMAT = 'arctic-bundle/4';
/** Of 1.11. It inferred the availability and the plaintext of the sites. */
export const THIRD_FORMAT = 'arctic-bundle/3';
/** Of 1.10. Its report has no figures by site. */
export const SECOND_FORMAT = 'arctic-bundle/2';
/** Of 1.9. It has no copies, and of the report only `report.csv`. */
export const FIRST_FORMAT = 'arctic-bundle/1';
/** Every file of the archive is in this directory. */
export const BUNDLE_ROOT = 'arctic-audit/';
export const FILES = {
  index: 'bundle.json',
  report: 'report.csv',
  routes: 'routes.csv',
  page: 'report.html',
  summary: 'report.json',
  periods: 'periods.csv',
  availability: 'availability.csv',
  sums: 'SHA256SUMS',
  seal: 'seal.json',
} as const;

const LACKING: Readonly<Record<string, readonly string[]>> = {
  [FIRST_FORMAT]: [FILES.page, FILES.summary, FILES.periods, FILES.availability],
  [SECOND_FORMAT]: [FILES.availability],
};

const Nullable = <Schema extends Type.TSchema>(schema: Schema) => Type.Union([schema, Type.Null()]);
const Text = Type.String({ maxLength: 2_000 });

const Member = Type.Object({
  peer_id: PeerIdField,
  name: Text,
  /** Exactly one of these two is null. */
  file: Nullable(Text),
  missing: Nullable(Text),
});
export type BundleMember = Readonly<Static<typeof Member>>;

const FirstIndex = Type.Object({
  format: Type.Literal(FIRST_FORMAT),
  /** The member whose agent has gathered the histories, and seals the bundle. */
  collector: PeerIdField,
  /** The period of the report. The histories are always whole. */
  since: Nullable(TimestampField),
  until: Nullable(TimestampField),
  members: Type.Array(Member),
});
const Index = Type.Object({
  ...FirstIndex.properties,
  format: Type.Enum([SECOND_FORMAT, THIRD_FORMAT, BUNDLE_FORMAT]),
  /** The version of the program that computed the report. */
  written_by: Type.String({ pattern: '^\\d{1,6}\\.\\d{1,6}\\.\\d{1,6}[\\w.+-]{0,40}$' }),
  /** The records that a full member has kept (copy-file.ts). */
  copies: Type.Array(Type.Object({ peer_id: PeerIdField, file: Text })),
});
export type BundleIndex = Readonly<Omit<Static<typeof Index>, 'format'> & { format: string }>;

/** Every file that a bundle with this index must have. */
export const filesOf = ({ format, members, copies }: BundleIndex): readonly string[] => [
  ...Object.values(FILES).filter((name) => !LACKING[format]?.includes(name)),
  ...[...members, ...copies].flatMap(({ file }) => file ?? []),
];

const Sha256Field = Type.String({ pattern: '^[0-9a-f]{64}$', examples: ['0'.repeat(64)] });
export const BundleSeal = Type.Object(
  {
    peer_id: PeerIdField,
    sha256: Type.With(Sha256Field, { description: "Of the bundle's file SHA256SUMS." }),
    sealed_at: TimestampField,
    requested_by: Type.String({
      pattern: '^\\w{1,64}$',
      description: 'The id of the credential, or `recovery`.',
    }),
    signature: Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$', description: 'Ed25519, in base64.' }),
  },
  { additionalProperties: false },
);
export type Seal = Readonly<Static<typeof BundleSeal>>;

/** The agent adds the time and the requester, so a bundle that was altered and sealed again shows both. */
export const bundleMessage = ({
  peer_id,
  sha256,
  sealed_at,
  requested_by,
}: Omit<Seal, 'signature'>): Uint8Array =>
  Buffer.from(`arctic/audit-bundle/v1\0${peer_id}\n${sha256}\n${sealed_at}\n${requested_by}\n`);

export const jsonFile = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;

/** The members are in the order of the signed message, so one seal has one text. */
export const sealFile = ({ peer_id, sha256, sealed_at, requested_by, signature }: Seal): string =>
  jsonFile({ peer_id, sha256, sealed_at, requested_by, signature });

export function readIndex(text: string): BundleIndex | undefined {
  const index = parseBounded(text);
  if (Value.Check(FirstIndex, index)) return { ...index, written_by: '1.9.0', copies: [] };
  return Value.Check(Index, index) ? index : undefined;
}

export function readSeal(text: string): Seal | undefined {
  const seal = parseBounded(text);
  return Value.Check(BundleSeal, seal) && sealFile(seal) === text ? seal : undefined;
}

/** By the name of a file, its SHA-256 in hexadecimal. */
export type Sums = ReadonlyMap<string, string>;

/** As `sha256sum` writes it. */
export const sumsFile = (sums: Sums): string => [...sums].map(([name, sum]) => `${sum}  ${name}\n`).join('');

/** Compares the files of an archive with the text of its `SHA256SUMS`. */
export function sumFaults(text: string, found: Sums): readonly string[] {
  const listed = new Map(
    [...text.matchAll(/^([0-9a-f]{64}) {2}(.+)$/gm)].map(([, sum = '', name = '']) => [name, sum]),
  );
  const isUnsummed = (name: string): boolean => name === FILES.sums || name === FILES.seal;
  return [
    ...(sumsFile(listed) === text ? [] : [`${FILES.sums} is not a list of sums`]),
    ...[...listed].flatMap(([name, sum]) =>
      found.get(name) === sum ? [] : `${name} ${found.has(name) ? 'was altered or replaced' : 'is missing'}`,
    ),
    ...[...found.keys()].flatMap((name) => (listed.has(name) || isUnsummed(name) ? [] : `${name} was added`)),
  ];
}

/** By the id of each peer, the name of its file in a directory. A name that two peers share gets the id too. */
export function fileNames(
  directory: 'members' | 'copies',
  members: readonly Pick<BundleMember, 'peer_id' | 'name'>[],
): ReadonlyMap<string, string> {
  const stemOf = (name: string): string => name.replaceAll(/[^A-Za-z0-9-]/g, '_').slice(0, 36);
  const stems = members.map(({ name }) => stemOf(name).toLowerCase());
  return new Map(
    members.map(({ peer_id, name }, at) => {
      const isShared = stems.some((stem, other) => other !== at && stem === stems[at]);
      return [peer_id, `${directory}/${stemOf(name)}${isShared ? `.${peer_id}` : ''}.jsonl`];
    }),
  );
}
