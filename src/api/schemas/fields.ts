import { type TArray, type TOptional, type TSchema, type TUnsafe, Type } from 'typebox';
import { ReachField } from '../../../events/catalogue/role.ts';
import { schemaOf } from '../../../events/catalogue/service.ts';
import type { Row } from '../../vocabulary/setting.ts';

export const strict = { additionalProperties: false } as const;
export const Nullable = <S extends TSchema>(schema: S, options: { readonly description?: string } = {}) =>
  Type.Union([schema, Type.Null()], options);
export const Time = Type.String({ format: 'date-time', examples: ['2026-03-01T12:00:00.000Z'] });
export const CidrText = Type.String({ minLength: 1, maxLength: 64, examples: ['192.168.100.0/24'] });
export const Version = Type.Integer({
  minimum: 0,
  description: 'Increases with each change. If-Match accepts this value or the ETag.',
});
const Cursor = Nullable(
  Type.String({ description: 'Pass this as `cursor` to get the next page. Null on the last page.' }),
);
export const Priority = Type.Integer({ minimum: 0, maximum: 65_535, description: 'Higher wins.' });
export const RouteNumber = Type.Integer({ minimum: 1 });
export const listOf = <Name extends string, Item extends TSchema>(name: Name, item: Item) =>
  Type.Object(
    { [name]: Type.Array(item), next_cursor: Cursor } as Record<Name, TArray<Item>> & {
      next_cursor: typeof Cursor;
    },
    strict,
  );
export const ErrorAnswer = Type.Object(
  {
    error: Type.String({ description: 'For a person.' }),
    code: Type.String({ pattern: '^[A-Z_]+$' }),
    details: Type.Optional(
      Type.Array(Type.Object({ pointer: Type.String(), message: Type.String() }, strict)),
    ),
  },
  strict,
);
export const SecretText = Type.String({ pattern: '^sec_[A-Za-z0-9_-]{43}$' });

export const RoleField = Type.Union([Type.Literal('full'), Type.Literal('limited')], {
  description: 'A limited member can change only its own addresses, credentials and services.',
});
export const Reach = Nullable(ReachField, {
  description:
    'The networks to which a limited member may add routes. Null for a full member. In a request, null leaves the value unchanged.',
});

export const Reason = Type.Optional(
  Type.String({ description: 'The reason that the author gave for the change.' }),
);

/** The optional properties for these settings. */
export const settingFields = <Values>(rows: readonly Row[], wrap = (schema: TSchema) => schema) =>
  Object.fromEntries(
    rows.map((row) => [row.field, Type.Optional(Type.With(wrap(schemaOf(row)), { description: row.help }))]),
  ) as unknown as { [Field in keyof Values]-?: TOptional<TUnsafe<Exclude<Values[Field], undefined>>> };
