import { EXIT } from '../../events/errors.ts';
import { readBuild } from '../../src/version.ts';
import type { Run } from '../command.ts';

export const version: Run = async (context) => {
  const platform = `${process.platform} ${process.arch}`;
  const { commit, id, date } = readBuild();
  const origin =
    id === null
      ? 'not built: the sources run directly'
      : `commit ${commit ?? 'unknown'} of ${date}, build ${id}`;
  await context.output.either(
    { version: context.version, node: process.version, platform, commit, build: id },
    () => `arctic ${context.version} (Node.js ${process.version}, ${platform})\n${origin}\n`,
  );
  return EXIT.success;
};
