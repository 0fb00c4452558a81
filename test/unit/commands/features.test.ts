import t from 'tap';
import { requireFeature } from '../../../src/commands/features.ts';
import { readVersion } from '../../../src/version.ts';
import { FEATURES, type Feature, supports } from '../../../src/vocabulary/features.ts';

t.test('this agent has every feature, and v1.4.0 has none', async (t) => {
  for (const feature of Object.keys(FEATURES) as Feature[]) {
    t.ok(supports(readVersion(), feature), feature);
    t.notOk(supports('v1.4.0', feature), feature);
  }
});

t.test('versions are compared as numbers', async (t) => {
  for (const version of ['1.5.0', 'v1.10.0', 'v2.0.0', 'v1.5.1+build'])
    t.ok(supports(version, 'invitations'), version);
  for (const version of [undefined, null, '', 'next', 'v1.5', 'v1.4.99', 'v0.50.0'])
    t.notOk(supports(version, 'invitations'), String(version));
});

t.test('a refusal names each peer that is too old', async (t) => {
  const current = { name: 'oslo', agent_version: 'v1.5.0' };
  const old = [
    { name: 'lima', agent_version: 'v1.4.0' },
    { name: 'rome', agent_version: undefined },
  ];
  t.doesNotThrow(() => requireFeature([current], 'invitations'));
  t.throws(
    () => requireFeature([current, ...old], 'invitations'),
    /^cannot use invitations: peer lima runs v1.4.0, peer rome runs an unknown version, and v1.5.0 or later/,
  );
});
