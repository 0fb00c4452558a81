/** Refuses a version that would ignore access rules, locks, roles, or routes of this host: their traffic would go unencrypted, or be refused. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { LogReader } from '../../events/log/contract.ts';
import { rulesOfHost } from '../../projections/access/enforcers.ts';
import { hostEnforcesLocks } from '../../projections/locks.ts';
import { narrowedRoutesOfHost } from '../../projections/narrowed-routes.ts';
import { logUsesRoles } from '../../projections/roles.ts';
import { FEATURES, supports } from '../../src/vocabulary/features.ts';
import { ruleNumbersText } from '../../src/vocabulary/text/access-text.ts';
import { readAgentSettings } from '../config/agent-settings.ts';
import { configurationFailure } from '../failure.ts';

const OVERRIDE = 'ARCTIC_FORCE_DOWNGRADE';

/** A log that cannot be read is no obstacle: the older program checks it next. */
async function askLog<Answer>(
  ask: (log: LogReader) => Answer,
  dataDir: string | undefined,
): Promise<Answer | undefined> {
  try {
    const path = join(dataDir ?? readAgentSettings({}).dataDir, 'arctic.db');
    if (!existsSync(path)) return undefined;
    const log = (await import('../../events/log/log.ts')).openLogReader({ path, verify: 'tail' });
    try {
      return ask(log);
    } finally {
      log.close();
    }
  } catch {
    return undefined;
  }
}

/**
 * @param dataDir by default that of the installed agent
 * @throws Failure
 */
export async function requireFitVersion(
  version: string,
  env: Readonly<Record<string, string | undefined>>,
  dataDir?: string,
): Promise<void> {
  if (supports(version, 'accessRules') || env[OVERRIDE] === '1') return;
  const rules = await askLog(rulesOfHost, dataDir);
  if (rules?.length)
    throw configurationFailure(
      `cannot downgrade to ${version}: it ignores access rules, and this host enforces ${ruleNumbersText(rules)}. Denied traffic ` +
        `could pass. Nothing was changed. First delete the rules with 'arctic access delete'. To downgrade anyway, set ${OVERRIDE}=1.`,
    );
  if (supports(version, 'sites')) return;
  const toSites = await askLog((log) => narrowedRoutesOfHost(log, 'sites'), dataDir);
  if (toSites !== undefined)
    throw configurationFailure(
      `cannot downgrade to ${version}: it ignores routes that name sites, and this host carries ${toSites}. Their traffic would leave ` +
        `unencrypted. Nothing was changed. First replace them with routes to addresses. To downgrade anyway, set ${OVERRIDE}=1.`,
    );
  if (supports(version, 'serviceLocks')) return;
  if (await askLog(hostEnforcesLocks, dataDir))
    throw configurationFailure(
      `cannot downgrade to ${version}: it ignores ${FEATURES.serviceLocks.title}, so limited members ` +
        "could change locked services. Nothing was changed. First unlock each service with 'arctic " +
        `services update SERVICE --no-locked'. To downgrade anyway, set ${OVERRIDE}=1.`,
    );
  if (supports(version, 'roles')) return;
  if (await askLog(logUsesRoles, dataDir))
    throw configurationFailure(
      `cannot downgrade to ${version}: this cluster has or had ${FEATURES.roles.title}, and the older ` +
        'version does not enforce their restrictions. It would apply changes that those members were not ' +
        `allowed to make. Nothing was changed. To downgrade anyway, set ${OVERRIDE}=1.`,
    );
  const routes = supports(version, 'narrowedRoutes')
    ? undefined
    : await askLog(narrowedRoutesOfHost, dataDir);
  if (routes === undefined) return;
  throw configurationFailure(
    `cannot downgrade to ${version}: it ignores ${FEATURES.narrowedRoutes.title}, and this host ` +
      `carries ${routes}. Nothing was changed. Delete these routes, or remove their protocol, ports ` +
      'and exceptions. To downgrade anyway and stop carrying the traffic of these routes, set ' +
      `${OVERRIDE}=1.`,
  );
}
