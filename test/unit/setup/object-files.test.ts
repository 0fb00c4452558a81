import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { put } from '../../../ops/package/tree.ts';
import { recordObjects, removeStaleObjects } from '../../../ops/setup/object-files.mjs';
import { temporaryDirectory } from '../events/given-log.ts';

const BUILT = { toolchain: 'gcc', sources: { 'a.cc': '1', 'b.cc': '1', 'base/b.h': '1' } };
const FILES = ['a.o', 'b.o', 'unlisted.o', 'addon.node'];

/** Returns a function that prepares the next build, and lists the files that it keeps. */
function givenBuild(t: Test) {
  const build = join(temporaryDirectory(t), 'build');
  for (const file of FILES) put(join(build, 'Release', file), '');
  put(join(build, 'Release/.deps/Release/a.o.d'), 'Release/a.o: ../a.cc');
  put(join(build, 'Release/.deps/Release/b.o.d'), 'Release/b.o: ../b.cc ../relay/../base/b.h');
  recordObjects(build, BUILT);
  return (sources: Record<string, string>, toolchain = BUILT.toolchain) => {
    removeStaleObjects(build, { toolchain, sources });
    return FILES.filter((file) => existsSync(join(build, 'Release', file)));
  };
}

t.test('an object stays unless a file that it was made from has changed', async (t) => {
  t.same(givenBuild(t)({ ...BUILT.sources, 'a.cc': '2' }), ['b.o'], 'a source');
  t.same(givenBuild(t)({ ...BUILT.sources, 'base/b.h': '2' }), ['a.o'], 'a header');
  t.same(givenBuild(t)({ 'a.cc': '1', 'b.cc': '1' }), ['a.o'], 'a deleted header');
  t.same(givenBuild(t)({ ...BUILT.sources, 'b.h': '1' }), ['a.o'], 'a new header that may hide another');
});

t.test('no object outlasts a change of the toolchain, or an interrupted build', async (t) => {
  t.same(givenBuild(t)(BUILT.sources, 'clang'), []);
  const prepare = givenBuild(t);
  t.same(prepare(BUILT.sources), ['a.o', 'b.o']);
  t.same(prepare(BUILT.sources), []);
});
