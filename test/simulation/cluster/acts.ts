/** The things that a step can do to a simulated host. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Acts } from '../../cluster/contract.ts';
import { markSnapshot } from '../../cluster/snapshot-mark.ts';
import type { Host } from './host.ts';
import { arctic } from './operator.ts';
import type { World } from './world.ts';

async function run(host: Host, ...argv: string[]): Promise<void> {
  const { code, stderr } = await arctic(host, argv);
  if (code !== 0) throw new Error(`arctic ${argv.join(' ')} on ${host.site}: ${stderr}`);
}

export function actsOf(world: World, replace: Acts['replace']): Omit<Acts, 'bootstrap' | 'join'> {
  /** An act on the host of a site. */
  const on =
    <Given extends unknown[], Result>(act: (host: Host, ...given: Given) => Result) =>
    async (site: string, ...given: Given) =>
      act(world.host(site), ...given);

  return {
    stop: on((host, how) => (how === 'kill' ? host.kill() : host.stop())),
    start: on((host) => host.start()),
    restart: on((host) => host.stop(true).then(() => host.start())),
    cut: async (lines) => world.network.fail(lines),
    part: async (a, b) => world.network.fail([`${a} ${b}`]),
    closePorts: async (site, ports) =>
      world.network.fail(
        (['udp', 'carrier'] as const).filter((port) => ports[port]).map((port) => `${port} ${site}`),
      ),
    deleteRoutingRules: on(async ({ kernel }) => {
      for (const rule of kernel.state().rules.filter(({ priority }) => priority > 0 && priority < 32_766))
        await kernel.other.rt.deleteRule(rule);
    }),
    addAddresses: on((host, device, cidrs) => host.addAddresses(device, cidrs)),
    renumber: on((host) => host.renumber()),
    copy: on(async (host) => {
      const copy = { ms: world.now(), directory: mkdtempSync(join(host.directory, 'copy-')) };
      cpSync(host.env['DATA_DIR'], join(copy.directory, 'data'), { recursive: true });
      markSnapshot(host.env['ARCTIC_RUNTIME_DIR'], join(copy.directory, 'data'));
      await run(host, 'backup', join(copy.directory, 'backup.tar.gz'), '--yes');
      return copy;
    }),
    destroy: on(async (host) => {
      await host.kill();
      for (const name of ['DATA_DIR', 'CONFIG_DIR']) rmSync(host.env[name], { recursive: true });
      await host.boot();
    }),
    restore: on((host, { directory }) => run(host, 'restore', join(directory, 'backup.tar.gz'), '--yes')),
    revert: on(async (host, { directory }) => {
      await host.kill();
      for (const name of ['DATA_DIR', 'ARCTIC_RUNTIME_DIR']) rmSync(host.env[name], { recursive: true });
      cpSync(join(directory, 'data'), host.env['DATA_DIR'], { recursive: true });
    }),
    replace,
    freeze: on((host) => {
      host.freeze();
      return async () => host.thaw();
    }),
    reboot: on((host) => host.kill(true).then(() => host.boot())),
    stepClock: on((host, ms) => {
      host.skewMs += ms;
      return async () => {
        host.skewMs -= ms;
      };
    }),
    fillDisk: on((host) => {
      host.isDiskFull = true;
      return async () => {
        host.isDiskFull = false;
      };
    }),
  };
}
