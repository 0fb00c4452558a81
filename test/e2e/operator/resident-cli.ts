/** A child process in a host's namespace. It runs each command line that its parent sends, and answers with the outcome. */
import { createHome } from '../../unit/cli/run-cli.ts';

const home = createHome();
process.on('message', async ({ argv, env }) => process.send?.(await home.run(argv, { env })));
process.once('disconnect', () => {
  home.remove();
  process.exit(0);
});
