import { hasNetAdmin, hostFacts } from '../../src/health/host.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { inspect } from '../commands/agent.ts';
import { requireAgentSettings } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { clockSynchronised, installFacts, portFacts } from '../doctor/host-facts.ts';
import { report } from '../doctor/report.ts';
import { configurationFailure, Failure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { stepLines } from '../text/steps.ts';

/** Refuses a host on which the agent could not run, and says everything else that is worth knowing. */
export async function checkHost(context: Context, running: boolean) {
  if (process.platform !== 'linux')
    throw configurationFailure(`the agent runs on Linux only, and this is ${process.platform}.`);
  if (!hasNetAdmin())
    throw new Failure(EXIT.authentication, 'setup needs root (CAP_NET_ADMIN): sudo arctic setup');
  const read = requireAgentSettings(context.env, context.terminal.note);
  const { settings } = read;
  // Setup offers to open the firewall, and reports at its end what is still closed.
  const inspected = await inspect({ parentInterface: settings.parentInterface });
  const ports = portFacts(read, running);
  const { unit: _unit, ...install } = installFacts(read);
  const { findings } = report(
    {
      now: context.clock.now(),
      host: { ...hostFacts(read.dataDir), clockSynchronised: await clockSynchronised() },
      // The parent interface is asked for.
      kernel: { ...inspected.kernel, parentInterface: inspected.kernel.parentInterface ?? '' },
      settings: { fault: read.fault, file: read.file },
      // There is no unit to judge yet: making it is what setup is for.
      install: { ...install, systemd: false, unit: undefined },
      ...(ports === undefined ? {} : { ports }),
    },
    [],
    [],
  );
  for (const { code, text, steps, severity } of findings)
    if (severity !== 'info')
      context.terminal.note(
        `${fold(`- [${code}] ${text}`, context.output.width, '  ')}\n${stepLines(steps, context.output.width, '  ')}`,
      );
  if (findings.some(({ severity }) => severity === 'critical'))
    throw configurationFailure(
      "this host is not ready for an agent; fix the problems above and run 'arctic setup' again.",
    );
  return { interfaces: inspected.interfaces, lines: inspected.lines, settings };
}
