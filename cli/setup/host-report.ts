/** What this host tells the member while it waits for admission, so that an operator can recognize it. */
import { hostname, networkInterfaces } from 'node:os';
import { MAX_HOST_ITEMS } from '../../events/catalogue/invitation.ts';
import { rolesOf } from '../../projections/desired/interface-roles.ts';
import type { HostReport } from '../../src/identity/welcome.ts';
import { inspect } from '../commands/agent.ts';

export type Claims = Omit<HostReport, 'secret_hash'>;

const NO_MAC = '00:00:00:00:00:00';

async function readClaims(): Promise<Claims> {
  const { interfaces } = await inspect({ parentInterface: undefined });
  const own = rolesOf(interfaces, {}).filter(({ role }) => role !== 'guests' && role !== 'vpn');
  const addresses = networkInterfaces();
  const macs = own.map(({ name }) => addresses[name]?.[0]?.mac ?? NO_MAC).filter((mac) => mac !== NO_MAC);
  const lans = own.flatMap(({ role, networks }) =>
    ['lan', 'shared', 'unclear'].includes(role) ? networks : [],
  );
  return {
    name: /[A-Za-z0-9][\w-]{0,62}/.exec(hostname())?.[0] ?? 'host',
    macs: [...new Set(macs)].slice(0, MAX_HOST_ITEMS),
    lans: [...new Set(lans)].slice(0, MAX_HOST_ITEMS),
  };
}

/** The result asks the kernel again only after an address has changed, as when somebody plugs in the LAN. */
export function createClaimsReader(): () => Promise<Claims> {
  let known: { readonly addresses: string; readonly claims: Claims } | undefined;
  return async () => {
    const addresses = JSON.stringify(networkInterfaces());
    if (known?.addresses !== addresses) known = { addresses, claims: await readClaims() };
    return known.claims;
  };
}
