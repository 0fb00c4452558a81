/** The settings of a host that still have an unsafe default of 1.11 (old-defaults.ts). */
import type { LogReader } from '../../events/log/contract.ts';
import type { Views } from '../../projections/views.ts';

export interface OldDefault {
  readonly field: 'on_failure' | 'forward_rules';
  /** Of the service, or of this peer. */
  readonly id: string;
  readonly name: string;
  /** Why the safe value could cut traffic. Undefined if it cuts none. */
  readonly risk: string | undefined;
}

export interface OldDefaultsInput {
  readonly ports: { readonly api: number; readonly carrier: number; readonly tunnel: number };
  readonly parentInterface: string | undefined;
  readonly log: Pick<LogReader, 'origin' | 'read'>;
  readonly views: Views;
}
