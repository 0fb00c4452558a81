import type { Command, Flag } from '../command.ts';

/** For a command whose code calls `mayChange`. */
export const DRY_RUN: Flag = {
  name: 'dry-run',
  type: 'boolean',
  summary: 'Show how the change would affect traffic, without making the change.',
};

export const orDryRun = (json: Command['json']): Command['json'] => ({
  anyOf: [json, { api: 'DryRunAnswer' }],
});
