/** The hosts that wait for admission. The console changes nothing, so it shows the command. */
import type { State } from './answers.ts';

export function WaitingHosts({ hosts }: { readonly hosts: NonNullable<State['waiting_hosts']> }) {
  return (
    <section class="card ill-sites waiting-hosts" aria-label="Waiting hosts">
      <h2>Waiting hosts</h2>
      <ul>
        {hosts.map(({ id, name, address, macs, lans }) => (
          <li key={id}>
            <code>{id}</code>
            <span>
              {name} at {address}
              <br />
              <span class="muted" title={macs.join(', ')}>
                MAC {macs[0] ?? 'unknown'}, LAN {lans.join(' ') || 'unknown'}
              </span>
            </span>
          </li>
        ))}
      </ul>
      <p class="muted">
        Each host states its own name, MAC and LAN. To admit one, run{' '}
        <code>arctic peers admit HOST --site SITE</code> on this member.
      </p>
    </section>
  );
}
