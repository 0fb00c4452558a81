/** The questions about this host. Flags, saved answers and defaults make a plan, and its summary lets a person change each line. */

import { usageFailure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Answers, Issued, Joining, NextHost, Plan, SitePlan } from './answers.ts';
import { type Asker, withWayBack } from './ask.ts';
import { certificateFault, type TlsAnswer } from './certificate.ts';
import { cidrFault, nameFault, networksIn } from './checks.ts';
import { askCluster, findCluster, type Start } from './join-interview.ts';
import { lansOf } from './lans.ts';
import { askLicense, expiryFault, findLicense } from './license-interview.ts';
import { changeAddress, changePorts, findPublicAddress, flaggedAddress } from './own-address.ts';
import { askBranchReach, askSharedAddress, askSiteNetworks, findSite, siteNotes } from './site-interview.ts';
import { HUB_TERMS, mayKeepSource, termsOf } from './site-rules.ts';
import {
  fixedFacts,
  isRare,
  type Line,
  NEXT_HOSTS,
  offersService,
  ownNetworks,
  planOf,
  SOURCES,
  summaryOf,
  TRANSPORTS,
} from './summary.ts';
import { askUplinks, flaggedUplinks } from './uplinks.ts';
import { checkedFlag, pathOf, refuseFlag, type World } from './world.ts';

function flaggedTls({ input, running, settings }: World): TlsAnswer | undefined {
  const [cert, key] = [pathOf(input.text('tls-cert')), pathOf(input.text('tls-key'))];
  if ((cert ?? key) === undefined) return undefined;
  const flag = 'tls-cert';
  if (running && settings.tls === undefined)
    refuseFlag(flag, 'the agent is running with its own certificate; stop it, then run setup again.');
  if (cert === undefined || key === undefined) throw usageFailure('give both --tls-cert and --tls-key.');
  const fault = certificateFault(cert, key);
  return fault === undefined ? { cert, key } : refuseFlag(flag, fault);
}

/** Null: a full member. Undefined: the default. */
function flaggedReach(world: World, parent: string): Answers['reach'] {
  const { input, join, standing } = world;
  const [role, reach, clients] = [
    input.text('next-role'),
    input.list('next-reach'),
    input.list('next-client-networks'),
  ];
  if ((role ?? reach ?? clients) === undefined) return undefined;
  const flag = reach ? 'next-reach' : clients ? 'next-client-networks' : 'next-role';
  if (join !== undefined || standing?.others)
    refuseFlag(
      flag,
      "this flag applies only to a new cluster. To invite a host to an existing cluster, run 'arctic peers invite' on a full member.",
    );
  if (role === 'full')
    return reach === undefined ? null : refuseFlag(flag, 'this flag applies only to a limited member.');
  const fault = [...(reach ?? []), ...(clients ?? [])].map(cidrFault).find(Boolean);
  return fault === undefined ? (reach ?? ownNetworks(world, parent)) : refuseFlag(flag, fault);
}

/** The answers that the flags give, each checked. */
function flagged(world: World, saved: Answers): Answers {
  const { input, interfaces, settings } = world;
  const names = interfaces.map(({ name }) => name);
  const parent = input.text('parent-interface') ?? saved.parent ?? settings.parentInterface;
  if (parent !== undefined && !names.includes(parent))
    refuseFlag(
      'parent-interface',
      `interface ${parent} is missing or down; available interfaces: ${names.join(', ') || 'none'}.`,
    );
  if (input.toggle('closed') === false)
    refuseFlag(
      'no-closed',
      "this flag was removed, because the license no longer admits a host. Use 'arctic peers invite'.",
    );
  if (names.length === 0)
    throw usageFailure('this host has no interface that is up besides loopback; bring one up first.');
  const all = {
    name: checkedFlag(world, 'name', nameFault),
    parent,
    ...flaggedAddress(world),
    uplinks: flaggedUplinks(world),
    tls: flaggedTls(world),
    closed: input.toggle('closed'),
    reach: flaggedReach(world, parent ?? names[0] ?? ''),
    nextClients: input.list('next-client-networks'),
    nextHost: input.text('next-host'),
    onFailure: input.text('on-failure'),
    keepSource: input.toggle('keep-source'),
    transport: input.text('transport'),
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

async function askTls(asker: Asker): Promise<TlsAnswer | null> {
  const choice = await asker.choose({
    flag: 'tls-cert',
    message: 'Certificate of the API',
    help: "TLS protects the credentials that operators send to this agent's API. Members and the CLI trust either certificate. Browsers warn about a self-signed one.",
    choices: [
      { name: 'a self-signed certificate', value: 'self-signed' },
      { name: 'a certificate and key on this host', value: 'files' },
    ],
  });
  if (choice !== 'files') return null;
  const check = (text: string) => certificateFault(pathOf(text));
  const cert = pathOf(await asker.text({ flag: 'tls-cert', message: 'Certificate file, in PEM', check }));
  const key = await asker.text({
    flag: 'tls-key',
    message: 'Key file, in PEM',
    check: (text) => certificateFault(cert, pathOf(text)),
  });
  return { cert, key: pathOf(key) };
}

/** Null: a full member. */
async function askReach(asker: Asker, proposed: readonly string[]): Promise<readonly string[] | null> {
  const role = await asker.choose({
    flag: 'next-role',
    message: 'Role of the next host',
    help: "Anyone with root access to a full member can change the whole cluster. Choose 'limited' if untrusted people have access to the host.",
    choices: [
      { name: 'limited: it may change only its own services', value: 'limited' },
      { name: 'full: it may change everything', value: 'full' },
    ],
  });
  if (role === 'full') return null;
  return askNetworks(asker, {
    flag: 'next-reach',
    message: 'Networks that the next host may route to',
    fallback: proposed.join(','),
  });
}

async function askNetworks(
  asker: Asker,
  question: Omit<Parameters<Asker['text']>[0], 'check'>,
): Promise<readonly string[]> {
  return networksIn(
    await asker.text({ ...question, check: (text) => networksIn(text).map(cidrFault).find(Boolean) }),
  );
}

/** Asks for one line of the summary. */
async function change(world: World, asker: Asker, plan: Plan, key: Line['key']): Promise<Answers> {
  const issued = plan.license as Issued;
  const site = plan.site as SitePlan;
  switch (key) {
    case 'networks':
      return {
        site: {
          ...site,
          networks: await askSiteNetworks(
            world,
            asker,
            site.kind === 'hub' ? HUB_TERMS : termsOf(world, plan.joining),
            site.networks,
          ),
        },
      };
    case 'branchesReach':
      return { site: { ...site, branchesReach: await askBranchReach(asker, site.branchesReach) } };
    case 'sharedAddress':
      return { site: { ...site, sharedAddress: await askSharedAddress(world, asker, site.sharedAddress) } };
    case 'name': {
      const help = 'A peer is a host that runs an Arctic agent. Commands refer to it by this name.';
      return {
        name: await asker.text({
          flag: 'name',
          message: 'Name of this peer',
          help,
          fallback: plan.name,
          check: nameFault,
        }),
      };
    }
    case 'role':
    case 'sites':
      return {};
    case 'parent':
      return {
        parent: await asker.choose({
          flag: 'parent-interface',
          message: 'Interface',
          help: 'Other peers reach this host at the address of this interface. If a service needs its own MACVLAN interface, Arctic also creates it on this interface.',
          choices: world.interfaces.map(({ name, addresses: [first = ''] }) => ({
            name: `${name}  ${first}`.trimEnd(),
            value: name,
          })),
          fallback: plan.parent,
        }),
      };
    case 'address':
      return changeAddress(world, asker, plan);
    case 'ports':
      return changePorts(world, asker, plan);
    case 'uplinks':
      return { uplinks: await askUplinks(world, asker) };
    case 'tls':
      return { tls: await askTls(asker) };
    case 'reach':
      return { reach: await askReach(asker, plan.reach ?? ownNetworks(world, plan.parent)) };
    case 'nextHost': {
      const chosen = await asker.choose({
        flag: 'next-host',
        message: 'Next host',
        help: 'Setup prints the command for this host. A standby hub or a second gateway takes over if this host fails.',
        choices: Object.entries(NEXT_HOSTS).map(([value, name]) => ({ name, value })),
        fallback: plan.nextHost,
      });
      return { nextHost: chosen as NextHost };
    }
    case 'nextClients':
      return {
        nextClients: await askNetworks(asker, {
          flag: 'next-client-networks',
          message: "Networks of the next host's site, such as 10.1.0.0/24",
          help: "The --keep-source option lets servers see each client's own address. A limited member can use that option only for clients in these networks.",
          fallback: plan.nextClients?.join(',') ?? '',
        }),
      };
    case 'keepSource': {
      const chosen = await asker.choose({
        flag: 'keep-source',
        message: 'Addresses of the clients',
        help:
          "VoIP phones, RADIUS and access lists need servers to see each client's own address. If you " +
          'choose that option, the servers need a route back to this site through the exit.',
        choices: Object.entries(SOURCES).map(([value, name]) => ({ name, value })),
      });
      return { keepSource: chosen === 'kept' };
    }
    case 'onFailure': {
      const choices = [
        { name: 'reject the traffic', value: 'reject' },
        { name: 'bypass Arctic: send the traffic NOT encrypted', value: 'direct' },
      ];
      const chosen = await asker.choose({
        flag: 'on-failure',
        message: 'While the exit is unreachable',
        choices,
      });
      return { onFailure: chosen === 'direct' ? chosen : 'reject' };
    }
    case 'transport': {
      const chosen = await asker.choose({
        flag: 'transport',
        message: 'Transport between the hosts',
        help:
          'The KCP transport runs over UDP. It keeps latency lower than TCP on a saturated path, but uses ' +
          `more CPU. If UDP port ${world.settings.tproxyPort} is closed, Arctic uses TCP instead.`,
        choices: Object.entries(TRANSPORTS).map(([value, name]) => ({ name, value })),
        fallback: plan.transport,
      });
      return { transport: chosen === 'tcp' || chosen === 'kcp' ? chosen : 'auto' };
    }
    case 'expires': {
      const help =
        'A date such as 2040-12-31, or a time from now such as 3650d. An expired license refuses new hosts and services.';
      const check = (text: string) => expiryFault(world, text);
      const expires = await asker.text({
        flag: 'license-expires',
        message: 'License expiration',
        help,
        fallback: issued.expires,
        check,
      });
      return { license: { ...issued, expires } };
    }
    case 'root': {
      const directory = await asker.text({
        flag: 'license-root',
        message: 'Directory of the root key',
        help: 'The root key signs licenses. If the directory already has a root key, setup uses it.',
        fallback: issued.directory,
        check: () => undefined,
      });
      return { license: { ...issued, directory: pathOf(directory) } };
    }
    default:
      return { license: await askLicense(world, asker, plan.joining) };
  }
}

/** The service would be refused after the join. */
function refuseUngranted(world: World, plan: Plan): void {
  const { input } = world;
  const makesService = input.list('dest-cidr') ?? offersService(world, plan);
  if (
    !input.flag('keep-source') ||
    !makesService ||
    mayKeepSource(termsOf(world, plan.joining)) ||
    plan.joining?.welcome?.replaces
  )
    return;
  const command = plan.joining?.welcome
    ? 'get a new invitation with: arctic peers invite --role limited --reach CIDR'
    : `run on a full member: arctic peers update ${shellWord(plan.name)}`;
  refuseFlag(
    'keep-source',
    `this host is limited, and was granted no client networks. Omit this flag, or ${command} --client-networks ${lansOf(world, plan).join() || 'CIDR'}`,
  );
}

/** The invitation would be refused after setup has done its work. */
function refuseNextHost({ input, standing }: World, { site, joining, nextHost }: Plan): void {
  if (input.text('next-host') === undefined) return;
  if (joining || standing?.others || (site?.kind !== 'hub' && !standing?.site))
    refuseFlag(
      'next-host',
      "this flag applies only to a new head office. Elsewhere, run 'arctic peers invite' on a full member.",
    );
  if (nextHost !== 'branch' && (input.text('next-role') ?? input.list('next-client-networks')))
    refuseFlag('next-host', '--next-role and --next-client-networks apply only to a branch. Omit them.');
}

/** Asks until the plan is agreed to. Changes neither the agent nor the cluster; `save` keeps the answers for an interrupted setup. */
export function agreeOnHost(
  outer: World,
  saved: Answers,
  save: (answers: Answers) => void,
  note: (text: string, indent?: string) => void,
): Promise<Plan> {
  let known = saved;
  const series = async (asker: Asker | undefined): Promise<Plan> => {
    const world = { ...outer, asker };
    let answers: Answers = { ...known, ...flagged(world, known) };
    let joining: Joining | null = null;
    const keep = (more: Answers): Plan => {
      answers = { ...answers, ...more };
      save(answers);
      return planOf(world, answers, joining);
    };
    const enter = async (chosen: Start): Promise<Plan> => {
      joining = chosen === 'hub' ? null : chosen;
      keep({
        join: joining?.address ?? null,
        invited: joining?.secret !== undefined,
        isHub: chosen === 'hub',
      });
      const licensed = keep({ license: await findLicense(world, joining, answers.license) });
      const site = await findSite(world, licensed, answers);
      const plan = keep({ site, isHub: site?.kind === 'hub' });
      refuseUngranted(world, plan);
      refuseNextHost(world, plan);
      for (const text of siteNotes(world, plan)) note(text);
      return keep(await findPublicAddress(world, plan, note));
    };

    let plan = await enter(await findCluster(world, answers));
    if (
      world.lines.length > 1 &&
      world.standing === undefined &&
      !plan.uplinks &&
      !plan.joining?.welcome?.replaces
    )
      plan = keep({ uplinks: await askUplinks(world, asker ?? outer.chooser) });
    let isWhole = false;
    while (asker !== undefined) {
      const lines = summaryOf(world, plan);
      const shown = lines.filter((one) => isWhole || !isRare(one, plan));
      const help = fixedFacts(world, isWhole);
      const key = await asker.choose({
        flag: 'unattended',
        message: 'Go ahead, or choose a setting to change',
        ...(help && { help }),
        choices: [
          { name: 'Go ahead', value: 'go' },
          ...shown.map(({ key, text }) => ({ name: text, value: key })),
          ...(isWhole ? [] : [{ name: 'More settings', value: 'more' }]),
        ],
      });
      isWhole ||= key === 'more';
      if (key === 'more') continue;
      const line = lines.find((one) => one.key === key);
      if (line === undefined) return plan;
      if (line.key === 'role')
        note(
          "This setting comes from the invitation. To change the role or replace a peer, run 'arctic peers invite' again on a full member.",
        );
      if (line.key === 'sites')
        note("To change this later, run 'arctic sites' or 'arctic services update' at the head office.");
      plan =
        line.key === 'join'
          ? await enter(await askCluster(world, asker))
          : keep(await change(world, asker, plan, line.key));
    }
    note('The plan:');
    for (const text of [
      ...summaryOf(world, plan).map((one) => one.text),
      fixedFacts(world, true) ?? [],
    ].flat())
      note(text, '  ');
    return plan;
  };
  return withWayBack(outer.asker, series, () => {
    known = { ...known, join: undefined };
  });
}
