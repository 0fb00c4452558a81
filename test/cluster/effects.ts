/** The record of the things that the steps did. The model reads nothing else. */
import type { Line, Part, Site } from './contract.ts';
import { type Truth, union } from './spans.ts';

export type EffectName =
  /** No agent works at the site. A restart keeps the connections. */
  | `${'stopped' | 'killed' | 'restarted' | 'frozen'} ${Site}`
  /** Around `killed`, if the host has lost its power. */
  | `rebooted ${Site}`
  /** `rebuilt`: the host knows older services or none, and may lack its guard. `lost`: its record of that time is gone. */
  | `${'rebuilt' | 'lost' | 'forked' | 'replaced'} ${Site}`
  /** `tampered`: another program deleted a kernel object of the agent. `forgotten`: a NAT or conntrack lost its entries. */
  | `${'tampered' | 'forgotten' | 'filtered' | 'intruded' | 'misled' | 'redeclared'} ${Site}`
  | `${'no UDP' | 'no carrier port' | 'disk full' | 'clock off' | 'clock far off'} ${Site}`
  /** Beside the `cut` of its lines: the host has new addresses, and the cluster records the old one. */
  | `moved ${Site}`
  /** Beside `clock far off`, if the step went back. */
  | `clock far behind ${Site}`
  /** A `lossy` line flaps or loses most packets, and a `worn` one few or only long ones. A `partial` one passes only TCP. */
  | `${'cut' | 'lossy' | 'worn' | 'partial'} ${Line}`
  /** The second site's gateway has applied a change of the first site: its new VLAN was added, or its listed one removed. */
  | `toggled ${Site} at ${Site}`
  /** The gateway has applied the removal of this part of the layout. */
  | `no ${Part} at ${Site}`
  /** Not all hosts have the last change. */
  | `changing ${`networks of ${Site}` | Part}`
  /** Two sites, as `pairOf` gives them. Nothing passes directly between them. */
  | `parted ${string}`
  /** Of a service. `flipped`: its entry has the other `on_failure`. `changing`: not all ends have the last change. */
  | `${'flipped' | 'no standby' | 'unrouted' | 'changing'} ${string}`
  /** Of a service. Its entry has a network within its routes: `overlapped` if that takes the traffic, `clashing` if `reject` keeps it. */
  | `${'overlapped' | 'clashing'} ${string}`;

/** The act that begins it runs from `from` to `began`, and the one that ends it from `ending` to `until`. */
export interface Effect {
  readonly name: EffectName;
  from: number;
  began: number;
  ending: number;
  until: number;
}

export type Had = (...names: readonly EffectName[]) => Truth;

/** Gives the times at which any of the named effects held. */
export const hadIn =
  (effects: readonly Effect[]): Had =>
  (...names) => {
    const own = effects.filter(({ name }) => names.includes(name));
    // In virtual time an act may share its millisecond with an answer.
    return {
      must: union(own.map(({ began, ending }) => ({ from: began + 1, until: ending - 1 }))),
      may: union(own.map(({ from, until }) => ({ from, until: until + 1 }))),
    };
  };
