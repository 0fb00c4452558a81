// @ts-check
// The exports of dist/cli/program.cjs.
import { main } from '../../cli/program.ts';
import { GROUPS } from '../../cli/table.ts';

export { main };

/**
 * Runs the code that belongs in the code cache: V8 stores only functions that have run. These are the top levels of the modules,
 * and the command line's parser. A cache of every function would take longer to load than it saves.
 */
export async function warmUp() {
  await main(['completion', 'bash'], {});
  // The agent's modules fail to load where npm left SQLite out.
  await Promise.allSettled([
    import('../../cli/client/session.ts'),
    ...GROUPS.flatMap(({ commands }) => commands).map((command) => command.load()),
    import('../../src/agent/process.ts'),
  ]);
}
