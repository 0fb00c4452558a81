/** Offers to open ufw, firewalld or Docker with the commands that `doctor` prints, and finds out whether clients get through. */
import { obstacleText } from '../../src/health/conditions/forward-rules.ts';
import { asRoot } from '../../src/vocabulary/remedy.ts';
import type { Client } from '../client/client.ts';
import { inspectFirewall } from '../commands/agent.ts';
import { askConfiguration, ipAddresses } from '../doctor/firewall-facts.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import type { Plan, Work } from './answers.ts';
import { type Asker, withWayBack } from './ask.ts';
import { peersOf, readSites } from './carry-out.ts';
import { networksIn } from './checks.ts';
import { recordOpening } from './firewall-undo.ts';
import { findRuntimeSettings } from './firewalld-runtime.ts';
import { setForwardRules } from './forward-rules.ts';
import { likelyOffice } from './lans.ts';
import { diagnose } from './outcome.ts';
import { runProgram, systemdRuns } from './systemd.ts';
import type { Outcome } from './verdict.ts';
import { refuseFlag, type World } from './world.ts';

type Survey = Awaited<ReturnType<typeof inspectFirewall>>;

/** firewall-cmd takes seconds for each call on a small router. */
const COMMAND_TIMEOUT_MS = 300_000;

export function checkFirewallFlags({ input, interfaces }: World): void {
  const names = interfaces.map(({ name }) => name);
  const unknown = input.list('open-firewall-for')?.find((name) => !names.includes(name));
  if (unknown !== undefined)
    refuseFlag(
      'open-firewall-for',
      `interface ${unknown} is missing or down; available interfaces: ${names.join(', ')}.`,
    );
}

const portsOf = ({ apiPort, tproxyPort, tunnelPort }: World['settings']) => ({
  api: apiPort,
  carrier: tproxyPort,
  tunnel: tunnelPort,
});

/** Undefined if the firewall cannot be read. That does not stop setup, and `doctor` reports it. */
async function survey({ settings }: World, plan: Plan, client: Client, chosenLans?: readonly string[]) {
  const others = (await peersOf(client)).filter(({ is_local }) => !is_local);
  return inspectFirewall({
    ports: portsOf(settings),
    parentInterface: plan.parent,
    peers: [...ipAddresses(others).values()],
    chosenLans,
    configuration: () => askConfiguration(client),
  }).catch(() => undefined);
}

/** Docker's rules last only with a drop-in for its systemd unit. */
function remedyIn({ kernel }: Survey) {
  const managed = kernel.obstacles.filter(
    ({ program }) => program && (program !== 'Docker' || systemdRuns()),
  );
  const commands = [
    ...kernel.closedInputs,
    ...managed.flatMap(({ steps }) => steps.filter(({ right }) => right === 'root')),
  ].flatMap(({ command }) => command ?? []);
  return {
    name: [...new Set(managed.map(({ program }) => program))].join(' and ') || 'the firewall',
    commands: [...new Set(commands)],
    forwards: managed.some(({ refuses }) => refuses === 'traffic of tunnels'),
    needsApply: managed.some(({ refuses }) => refuses === 'captured connections'),
  };
}

/** Needs no agent, so setup can ask about guests before it changes anything. */
export async function findIsolatedLans(
  settings: World['settings'],
  parentInterface: string,
  siteNetworks: readonly string[],
): Promise<readonly string[]> {
  const found = await inspectFirewall({
    ports: portsOf(settings),
    parentInterface,
    configuration: async () => ({ appliesForwardRules: true, siteNetworks, routes: [] }),
  }).catch(() => undefined);
  return found && remedyIn(found).forwards ? found.isolatedLans : [];
}

/** For a host without a site. A gateway opens the LANs of its site. */
async function askLans(asker: Asker, names: readonly string[]): Promise<readonly string[]> {
  const answer = await asker.text({
    flag: 'open-firewall-for',
    message: 'LANs that may use the tunnels',
    help: printable(`The firewall keeps ${names.join(', ')} from each other. Leave out those for guests.`),
    fallback: likelyOffice(names),
    check: (text) =>
      networksIn(text).every((name) => names.includes(name))
        ? undefined
        : 'Enter some of these interfaces, with commas between them.',
  });
  return networksIn(answer);
}

/** Gives the commands that it has run. */
export async function openFirewall(
  work: Work,
  world: World,
  plan: Plan,
  client: Client,
): Promise<readonly string[]> {
  const { context, did } = work;
  const { input } = world;
  const note = (text: string) => context.terminal.note(fold(printable(text), context.output.width));
  const flagged = input.list('open-firewall-for');
  const given = input.toggle('open-firewall') ?? (flagged && true);
  if (!(given ?? world.asker)) return [];
  // The operator has chosen the networks of a new site, and the survey considers no other LAN of a gateway.
  const isNewSite = !world.standing?.site && (plan.site?.kind === 'hub' || plan.site?.kind === 'branch');
  const chosen = flagged ?? (isNewSite ? world.interfaces.map((one) => one.name) : undefined);
  const first = await survey(world, plan, client, chosen);
  if (first === undefined) return [];
  const { name, commands, forwards, needsApply } = remedyIn(first);
  const applies = needsApply && input.text('forward-rules') !== 'skip';
  if (commands.length === 0 && !applies) return [];

  const reloads = commands.some((command) => command.endsWith('firewall-cmd --reload'));
  const [lost] = reloads ? await findRuntimeSettings(COMMAND_TIMEOUT_MS) : [];
  if (lost !== undefined) {
    note(
      `Note: setup has not changed firewalld, because the reload would drop runtime settings such as '${lost}'. ` +
        "Keep them with 'firewall-cmd --runtime-to-permanent', or drop them with 'firewall-cmd --reload'. Then run setup again.",
    );
    return [];
  }

  const { own } = await readSites(client);
  const agreed = await withWayBack(world.asker, async (asker) => {
    const isUndecided = forwards && first.undecidedLans.length > 0;
    const lans =
      isUndecided && asker
        ? own
          ? first.undecidedLans
          : await askLans(asker, first.undecidedLans)
        : undefined;
    const found = lans ? await survey(world, plan, client, lans) : first;
    if (found === undefined || (isUndecided && found.undecidedLans.length > 0)) {
      note(
        `Note: setup has not changed ${name}. Name the LANs that may reach other sites with --open-firewall-for: ${first.undecidedLans.join(' or ')}.`,
      );
      return undefined;
    }
    const planned = remedyIn(found).commands;
    if (given) return planned;
    note(`Arctic's traffic does not pass ${name} yet. These commands allow it, also after a reboot:`);
    const lines = [
      ...planned,
      ...(applies ? [`arctic peers update ${plan.name} --forward-rules apply`] : []),
    ];
    context.terminal.note(
      lines.map((line) => `  ${printable(line).replace(/; (?=ufw|firewall-cmd)/g, '\n  ')}`).join('\n'),
    );
    const question = { flag: 'open-firewall', message: 'Run these commands?', fallback: true } as const;
    return (await asker?.confirm(question)) ? planned : undefined;
  });
  if (agreed === undefined) return [];

  for (const command of agreed) {
    context.terminal.status(`changing ${name} ...`);
    recordOpening(work.configDir, command);
    const { code, output } = await runProgram('sh', ['-c', command], { timeoutMs: COMMAND_TIMEOUT_MS });
    context.terminal.status('');
    if (code === 0) continue;
    note(`Note: setup could not change ${name}: ${output.trim().split('\n').at(-1)}`);
    return [];
  }
  if (agreed.length > 0) did(`allowed Arctic's traffic in ${name}`);
  return [...agreed, ...(applies ? await setForwardRules(work, client, 'apply') : [])];
}

/** Setup's own test starts on this host, and so skips the chains that a client's packet meets. */
export async function withFirewall(
  { context }: Work,
  world: World,
  plan: Plan,
  client: Client,
  outcome: Outcome,
): Promise<Outcome> {
  const found = await survey(world, plan, client);
  if (found === undefined) return outcome;
  const { obstacles, closedInputs } = found.kernel;
  // Only a host with a service has been examined.
  const findings =
    outcome.findings.length === 0 && obstacles.length + closedInputs.length + found.bypassedRules.length > 0
      ? (await diagnose(context, [])).filter(({ code }) => /^host-f(irewall|orward)-/.test(code))
      : outcome.findings;
  const { forwards, needsApply } = remedyIn(found);
  const flag = forwards && found.undecidedLans.length > 0 ? '--open-firewall-for LAN' : '--open-firewall';
  // The first branch has no other way to a new hub.
  const api = closedInputs.find(({ ports }) => ports.includes(`TCP ${world.settings.apiPort}`));
  const closedApi = outcome.site && outcome.peers === 1 ? api : undefined;
  const ofPorts = closedApi && {
    text: `${closedApi.rule} blocks peers from ${closedApi.ports.join(', ')}.`,
    steps: [asRoot("Open the agent's ports.", closedApi.command ?? closedApi.listing)],
  };
  const ofClients =
    found.closed.length > 0 ? obstacles.map((one) => ({ text: obstacleText(one), steps: one.steps })) : [];
  return {
    ...outcome,
    findings,
    ...((ofPorts || found.closed.length > 0) && {
      firewall: {
        causes: ofPorts ? [ofPorts, ...ofClients] : ofClients,
        flag: forwards || needsApply || closedApi?.command ? flag : undefined,
        blocksJoins: ofPorts !== undefined,
      },
    }),
  };
}
