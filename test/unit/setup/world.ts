import { createInput } from '../../../cli/parse/input.ts';
import type { Asker } from '../../../cli/setup/ask.ts';
import type { World } from '../../../cli/setup/world.ts';
import { SETUP } from '../../../cli/table/setup.ts';
import { readSettings } from '../../../src/settings.ts';

export type Flags = Readonly<Record<string, unknown>>;

/** A bare host with two uplinks and a LAN, whose files are in `directory`. */
export const worldIn =
  (directory: string) =>
  (flags: Flags, asker: Asker | undefined, chooser: Asker): World => ({
    input: createInput('setup', SETUP.commands[0]?.flags ?? [], [], flags),
    asker,
    chooser,
    join: undefined,
    interfaces: [
      { name: 'wan0', addresses: ['203.0.113.5/24'], defaultRoutes: { ipv4: 'main' } },
      { name: 'wan1', addresses: ['198.51.100.5/24'], defaultRoutes: { ipv4: 'main' } },
      { name: 'lan', addresses: ['10.2.0.1/16'] },
    ] as World['interfaces'],
    lines: ['wan0', 'wan1'],
    settings: readSettings({ CONFIG_DIR: directory }),
    hostName: 'london',
    rootDirectory: directory,
    now: Date.UTC(2030, 0),
    unit: false,
    running: false,
    standing: undefined,
    isolatedLans: async () => [],
    meet: async () => ({}),
  });
