/**
 * `npm run demo`: connects four offices, in network namespaces that are removed at the end.
 *
 *   npm run demo -- --keep     leaves the lab standing and says how to enter it and open its console
 *
 * The first step that fails ends the demo with exit code 1, after the agents' last words and the cleaning up.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { shellWord } from '../../cli/output/shell-word.ts';
import { arcticCommand, operatorEnvironment } from '../lab/agent.ts';
import { publishArguments, publishConsole } from '../lab/console-address.ts';
import { createLab, type Lab, ROOT } from '../lab/lab.ts';
import { keptLabs } from '../lab/namespaces.ts';
import { arcticJson, type DemoState, directoriesOf, LINES, LONG_LINK, OFFICES } from './scene.ts';
import { STEPS } from './steps.ts';

const LOG_TAIL = 25;

function say(text = ''): void {
  process.stdout.write(`${text}\n`);
}

function seconds(since: number): string {
  return `${((performance.now() - since) / 1000).toFixed(1)} s`;
}

function explainKept(lab: Lab): void {
  say('The lab stands. To enter a host:');
  for (const { name, namespace } of lab.hosts) say(`  ${name.padEnd(8)} ip netns exec ${namespace} bash`);
  const hq = lab.host('hq');
  const configuration = `XDG_CONFIG_HOME=${operatorEnvironment(hq)['XDG_CONFIG_HOME']}`;
  const command = arcticCommand().map(shellWord).join(' ');
  say('As an operator at the head office:');
  say(`  ip netns exec ${hq.namespace} env ${configuration} ${command} status`);
  say(`Logs and data: ${lab.directory}`);
  say(`To remove it:  cd ${shellWord(ROOT)} && node --import=tsx ops/lab/remove.ts ${lab.prefix}`);
}

async function explainConsole(lab: Lab): Promise<void> {
  const agent = { client: () => lab.http('hq', '127.0.0.1', 8080, true) };
  const argv = [
    'credentials',
    'create',
    '--name',
    'console',
    '--scopes',
    'peers.read,services.read,history.read',
  ];
  const { client_id, client_secret } = await arcticJson<Record<string, string>>(lab, 'hq', ...argv);
  // Without root this process has a loopback of its own, which no browser reaches.
  if (process.env['ARCTIC_UNPRIVILEGED'] === '1')
    say(
      `For the console's address, run in another terminal: node ${(await publishArguments(agent)).map(shellWord).join(' ')}`,
    );
  else say(`The console:   ${(await publishConsole(agent)).url} (its certificate is self-signed)`);
  say(`  Client ID      ${client_id}`);
  say(`  Client secret  ${client_secret}`);
}

/** An unprivileged lab ends with the process that made its namespaces, so that one has to stay. */
async function holdUntilSignal(): Promise<void> {
  const outer = process.env['ARCTIC_OUTER_PID'];
  say(
    'Without root the lab lives only as long as this process; Ctrl-C removes it. From another terminal, first:',
  );
  say(
    `  nsenter --target $(cat /proc/${outer}/task/${outer}/children) --user --preserve-credentials --mount --net bash`,
  );
  for (;;) await sleep(60_000);
}

function lastWords(lab: Lab): void {
  for (const host of OFFICES) {
    const log = join(directoriesOf(lab, host).DATA_DIR, 'agent.log');
    if (!existsSync(log)) continue;
    say(`\nThe last lines of the agent on ${host}:`);
    for (const line of readFileSync(log, 'utf8').trimEnd().split('\n').slice(-LOG_TAIL)) say(`  ${line}`);
  }
}

/** Runs every step. Returns the titles of those that succeeded and what ended it, if something did. */
async function showAll(state: DemoState): Promise<{ readonly shown: string[]; readonly failure?: string }> {
  const shown: string[] = [];
  for (const [index, step] of STEPS.entries()) {
    say(`\n[${index + 1}/${STEPS.length}] ${step.title}`);
    say(`  does    ${step.does}`);
    const begun = performance.now();
    try {
      for (const line of await step.run(state)) say(`  |       ${line}`);
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      say(`  FAILED  after ${seconds(begun)}: ${reason}`);
      return { shown, failure: `${step.title}: ${reason.split('\n')[0]}` };
    }
    say(`  proves  ${step.proves} (${seconds(begun)})`);
    shown.push(step.title);
  }
  return { shown };
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { keep: { type: 'boolean', default: false } } });
  // What is shown is the built program, as it is installed.
  process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
  const begun = performance.now();
  for (const { prefix } of keptLabs())
    say(`Note: an earlier lab, ${prefix}, still stands; node --import=tsx ops/lab/remove.ts ${prefix}`);

  say('Arctic: the head office hq, and the branches paris, rome and oslo. Each host is a network namespace.');
  const lab = await createLab({
    agents: OFFICES,
    uplinks: { paris: LINES.map(() => 'wire') },
    link: LONG_LINK,
    routers: { rome: 'ordinary', oslo: 'ordinary' },
  });
  const state: DemoState = { lab, directRate: 0, sha256: '' };
  let result: Awaited<ReturnType<typeof showAll>>;
  try {
    result = await showAll(state);
    if (result.failure !== undefined) lastWords(lab);
  } finally {
    if (!values.keep) await lab.destroy();
  }

  say('\nSummary');
  for (const title of result.shown) say(`  ok      ${title}`);
  if (result.failure !== undefined) say(`  FAILED  ${result.failure}`);
  if (!values.keep) say('  removed every process, namespace and file of the demo');
  const verdict = result.failure === undefined ? 'The demo succeeded' : 'The demo failed';
  say(`${verdict}: ${result.shown.length} of ${STEPS.length} steps in ${seconds(begun)}.`);
  process.exitCode = result.failure === undefined ? 0 : 1;

  if (values.keep) {
    say();
    explainKept(lab);
    if (result.failure === undefined) await explainConsole(lab);
    if (process.env['ARCTIC_UNPRIVILEGED'] === '1') await holdUntilSignal();
    else lab.keep();
  }
}

await main();
