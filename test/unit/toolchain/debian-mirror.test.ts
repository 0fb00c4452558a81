import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { findRepository, fromMirror, isNotFound } from '../../../ops/lab/debian-mirror.ts';
import { put } from '../../../ops/package/tree.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const skip = !existsSync('/usr/lib/apt/apt-helper') && 'this host has no apt';

t.test('a suite comes from the mirror, or else from its copy of the archive', { skip }, async (t) => {
  const directory = temporaryDirectory(t);
  const mirror = `file://${directory}`;
  process.env['DEBIAN_MIRROR_OLD'] = mirror;
  t.throws(() => fromMirror('old', String), /old was not found.*set DEBIAN_MIRROR_OLD/s);
  for (const repository of ['debian-archive/debian', 'debian']) {
    put(join(directory, repository, 'dists/old/Release'), 'Codename: old\n');
    t.equal(findRepository('old', 'debian'), `${mirror}/${repository}`);
  }
  t.equal(findRepository('old', 'debian-security'), undefined);
  put(
    join(directory, 'debian-archive/debian-security/dists/old-security/Release'),
    'Codename: old-security\n',
  );
  t.equal(findRepository('old', 'debian-security'), `${mirror}/debian-archive/debian-security`);

  process.env['DEBIAN_MIRROR_OLD'] = `unknown://${directory}`;
  t.throws(
    () => findRepository('old', 'debian-security'),
    /apt-helper/,
    'a failure does not count as a missing suite',
  );
});

t.test('only the answer of a mirror says that a file is missing', async (t) => {
  const failures = ['404  Not Found', '503  Service Unavailable', 'Unable to connect to mirror.example:404:'];
  t.same(
    failures.map((text) => isNotFound(new Error(`E: Failed to fetch http://mirror.example/404  ${text}`))),
    [true, false, false],
  );
});
