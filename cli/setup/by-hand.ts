/** What setup did, as commands and as a compose file. Pure. */
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import type { Answer } from '../answers.ts';
import { currentMembers, type PeerRow, readState, type ServiceRow } from '../compose/cluster-state.ts';
import { renderFile, withSites } from '../compose/export.ts';
import { shellWord } from '../output/shell-word.ts';
import { uplinksCommand } from '../text/paths.ts';
import {
  type Plan,
  pathOfLicense,
  type ServiceAnswer,
  type SitePlan,
  settingsOf,
  type Work,
} from './answers.ts';
import { isRootKey } from './checks.ts';

const ADD_BY_INVITATION = 'arctic peers add INVITATION';

/** The same by hand, one command a line. */
export function equivalentCommands(
  plan: Plan,
  service: ServiceAnswer | null,
  { url, configDir, unit }: Pick<Work, 'url' | 'configDir' | 'unit'>,
): readonly string[] {
  const { license, name, joining } = plan;
  const commands: string[] = [];
  if (license?.kind === 'issue') {
    const { directory, customer, expires, maxNodes, maxServices } = license;
    commands.push(
      `arctic license root create --out ${shellWord(directory)}`,
      `install -D -m 0644 ${shellWord(`${directory}/root.pub`)} ${configDir}/trust-roots/root.pub`,
      `arctic license issue --root ${shellWord(`${directory}/root.key`)} --customer ${shellWord(customer)} --expires ${shellWord(expires)} --max-nodes ${maxNodes} --max-services ${maxServices} > ${shellWord(pathOfLicense(license, configDir))}`,
    );
  } else if (license?.kind === 'invited') {
    commands.push(`# copy license.json and trust-roots/ of a member to ${configDir}`);
  } else if (license?.rootFile !== undefined) {
    const [root, to] = [shellWord(license.rootFile), `${configDir}/trust-roots/root.pub`];
    commands.push(
      isRootKey(license.rootFile)
        ? `(umask 022; mkdir -p ${configDir}/trust-roots; echo ${root} > ${to})`
        : `install -D -m 0644 ${root} ${to}`,
    );
  }
  const settings = Object.entries(settingsOf(plan)).map(([key, value]) => `${key}=${shellWord(value)}`);
  commands.push(
    unit ? `arctic agent install --set ${settings.join(' --set ')}` : `${settings.join(' ')} arctic agent &`,
  );
  if (license !== undefined)
    commands.push(
      `arctic bootstrap --url ${url} --license-file ${shellWord(pathOfLicense(license, configDir))} --name ${shellWord(name)}`,
    );
  if (joining)
    commands.push(joining.secret === undefined ? `arctic peers add ${joining.address}` : ADD_BY_INVITATION);
  if (plan.closed) commands.push('arctic cluster close');
  if (plan.uplinks?.uplinks?.length) commands.push(uplinksCommand(name, plan.uplinks));
  if (service) {
    const { name: serviceName, targetName, destination } = service;
    const bypass = service.onFailure === 'direct' ? ' --on-failure direct' : '';
    const transport = service.transport ? ` --transport ${service.transport}` : '';
    if (!service.existed)
      commands.push(
        `arctic services create --name ${shellWord(serviceName)} --target-peer ${shellWord(targetName)}${transport}${bypass}${service.keepSource ? ' --keep-source' : ''}`,
      );
    commands.push(
      `arctic routes add --service ${shellWord(serviceName)} --priority 100 ${service.destSite ? `--dest-site ${shellWord(service.destSite)}` : `--dest-cidr ${destination}`}`,
    );
  }
  return commands;
}

/** `site`: as it is after setup. */
export function siteCommands(
  { kind, branchesReach, sharedAddress }: SitePlan,
  { name, gateways, local_networks, ...made }: Answer<'GET /v1/sites/:id'>,
): readonly string[] {
  const shared = sharedAddress ? ` --shared-address ${sharedAddress}` : '';
  const site = `${shellWord(name)} --gateways ${shellWord(gateways.map((one) => one.name).join())}${shared}`;
  const command =
    kind === 'gateway'
      ? `arctic sites update ${site}`
      : `arctic sites create ${site} --networks ${spelledNetworks(made).join()}${local_networks ? ` --local-networks ${local_networks.join()}` : ''}`;
  return kind === 'hub'
    ? [command, `arctic sites connect --branches-reach ${branchesReach}`]
    : ['# at the head office:', command];
}

/** The cluster as a compose file (SPEC section 7), which has no place for a service that carries nothing. All rows are the agent's own. */
export function clusterYaml(
  peers: readonly PeerRow[],
  all: readonly ServiceRow[],
  license: string | undefined,
  listed?: Parameters<typeof readState>[2],
): string {
  const { members, sites, services } = readState(peers, all, listed);
  const carrying = services.filter((one) => one.interface_enabled || one.routes.length > 0);
  const spec = { license, peers: currentMembers(members), services: carrying };
  return renderFile(sites ? withSites({ spec, left: [] }, sites).spec : spec);
}
