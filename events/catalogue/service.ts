import { type TSchema, type TUnsafe, Type } from 'typebox';
import {
  RELEASED_FIELDS,
  type Setting,
  type SettingField,
  type SettingValue,
  settingOf,
} from '../../src/vocabulary/service-settings.ts';
import type { Description } from '../../src/vocabulary/setting.ts';
import { AddressField, CidrField, NameField, PeerIdField } from './fields.ts';

const OptionalCidr = Type.Union([CidrField, Type.Null()]);

export function schemaOf(setting: Description): TSchema {
  switch (setting.kind) {
    case 'name':
    case 'site':
      return NameField;
    case 'address':
      return AddressField;
    case 'list':
    case 'networks':
      return Type.Array(Type.String({ maxLength: 200 }), { maxItems: 64 });
    case 'peer':
      return PeerIdField;
    case 'peers':
      return Type.Array(PeerIdField, { maxItems: setting.max, uniqueItems: true });
    case 'boolean':
      return Type.Boolean();
    case 'number':
      return Type.Number({ minimum: 0, maximum: setting.max });
    case 'integer':
      return Type.Integer({ minimum: setting.min, maximum: setting.max });
    case 'choice':
      return Type.Union(setting.choices.map((choice) => Type.Literal(choice)));
    case 'cidr':
      return OptionalCidr;
  }
}

/** The properties of an object that holds these settings. */
export const settingSchemas = <Field extends SettingField>(
  fields: readonly Field[],
  schema: (setting: Setting) => TSchema = schemaOf,
) =>
  Object.fromEntries(fields.map((field) => [field, schema(settingOf(field))])) as {
    [One in Field]: TUnsafe<SettingValue<One, string, string>>;
  };

const released = settingSchemas(RELEASED_FIELDS);
/** The oldest events have no `on_failure`. */
const settings = { ...released, on_failure: Type.Optional(released.on_failure) };

/** Any setting and value, because a member must store those of a later release. `events/shared-settings.ts` checks them on reading. */
export const SettingsSet = Type.Unsafe<Record<never, never>>(Type.Object({}));

export const ServiceCreated = Type.Object(settings, { additionalProperties: false });
/** Only the fields that changed; each is a last-writer-wins register of its own. */
export const ServiceUpdated = Type.Partial(Type.Object(settings), {
  additionalProperties: false,
  minProperties: 1,
});
/** Established connections between any of these pairs of prefixes are ended; null stands for any address. */
export const ServiceFlowsReset = Type.Object(
  {
    between: Type.Array(
      Type.Object({ source_cidr: OptionalCidr, dest_cidr: OptionalCidr }, { additionalProperties: false }),
      {
        minItems: 1,
        maxItems: 100,
      },
    ),
  },
  { additionalProperties: false },
);
/** `reason`: what of the target does not answer, as the source found it. */
export const ServiceUnreachable = Type.Object(
  { reason: Type.String({ maxLength: 2_000 }) },
  { additionalProperties: false },
);
export const ServiceReachable = Type.Object({}, { additionalProperties: false });
export const ServiceDeleted = Type.Object({}, { additionalProperties: false });
export const ServiceFallbacksSet = Type.Object(settingSchemas(['fallback_peer_ids']), {
  additionalProperties: false,
});
export const ServiceLockSet = Type.Object(settingSchemas(['locked']), { additionalProperties: false });
export const ServiceKeepSourceSet = Type.Object(settingSchemas(['keep_source']), {
  additionalProperties: false,
});
export const ServiceClassSet = Type.Object(settingSchemas(['traffic_class']), {
  additionalProperties: false,
});
export const ServiceStandbyUseSet = Type.Object(settingSchemas(['use_standby']), {
  additionalProperties: false,
});
/** `reason`: the fault of the preferred exits; null on the return to the first. */
export const ServiceExitChanged = Type.Object(
  {
    plane: Type.Union([Type.Literal('tcp'), Type.Literal('tunnel')]),
    peer_id: PeerIdField,
    reason: Type.Union([Type.String({ maxLength: 2_000 }), Type.Null()]),
  },
  { additionalProperties: false },
);
/** The entity is the far site, and `peer_id` its gateway. `reason` is a key of `WAY_REASONS`. */
export const SiteWayChanged = Type.Object(
  { peer_id: PeerIdField, reason: Type.String({ pattern: '^[a-z_]{1,40}$' }) },
  { additionalProperties: false },
);
