/** The providers of sites with several uplinks. A line is named by its site and interface: `entry/wan1`. `entry` is `entry/wan0`. */
import type { LabHost, LabInterface } from './topology.ts';

interface Hosts {
  host(name: string): LabHost;
  exec(host: string, argv: readonly string[]): Promise<unknown>;
}

const wansOf = (lab: Hosts, site: string) =>
  lab.host(site).interfaces.filter(({ name }) => name.startsWith('wan'));
const networkOf = ({ ipv4 }: LabInterface): string => ipv4.replace(/\d+$/, '0/24');

export const furtherLines = (lab: Hosts, site: string): string[] =>
  wansOf(lab, site)
    .slice(1)
    .map(({ name }) => `${site}/${name}`);

/** Both ends of a line. */
export function findLine(
  lab: Hosts,
  line: string,
): { readonly own: LabInterface; readonly provider: LabInterface } {
  const [site = '', device = 'wan0'] = line.split('/');
  const own = wansOf(lab, site).find(({ name }) => name === device);
  const provider = own && lab.host('core').interfaces.find((one) => networkOf(one) === networkOf(own));
  if (own === undefined || provider === undefined) throw new Error(`the lab has no line ${line}`);
  return { own, provider };
}

const load = (lab: Hosts, rules: string) => lab.exec('core', ['sh', '-c', `nft -f - <<'END'\n${rules}\nEND`]);

/** Each provider drops the source addresses of a site's other uplinks (BCP 38). */
export async function filterSources(lab: Hosts, sites: readonly string[]): Promise<void> {
  const foreign = sites.flatMap((site) =>
    wansOf(lab, site).flatMap((own) => {
      const others = `iifname != ${findLine(lab, `${site}/${own.name}`).provider.name}`;
      return [
        `${others} ip saddr ${networkOf(own)} drop`,
        `${others} ip6 saddr ${own.ipv6.replace(/\d+$/, '/64')} drop`,
      ];
    }),
  );
  await load(
    lab,
    `table inet providers {
      set cut { type ifname; }
      chain in { type filter hook prerouting priority raw; iifname lo accept; iifname @cut drop\n${foreign.join('\n')}\n}
      chain out { type filter hook forward priority raw; oifname @cut drop; }
    }`,
  );
}

/** These lines lose every packet from now on, and all others work. Interfaces and routes stay. */
export async function cutLines(lab: Hosts, ...lines: readonly string[]): Promise<void> {
  const added = lines.map(
    (line) => `add element inet providers cut { ${findLine(lab, line).provider.name} }`,
  );
  await load(lab, ['flush set inet providers cut', ...added].join('\n'));
}
