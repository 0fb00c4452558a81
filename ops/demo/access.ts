/** The steps of the demo that deny a port, and find that change in the history. */
import type { Lab } from '../lab/lab.ts';
import { expect, fetchFile, type Step, TELNET, typed, until } from './scene.ts';

const REASON = 'CHG-1: no telnet';
const CONNECT = `import errno, socket, sys
s = socket.socket(); s.settimeout(5); print(errno.errorcode.get(s.connect_ex((sys.argv[1], ${TELNET})), 'open'))`;

/** `open`, or the name of the client's error. */
async function tryTelnet(lab: Lab): Promise<string> {
  const argv = ['python3', '-S', '-c', CONNECT, lab.host('server').address.ipv4];
  return (await lab.exec('client', argv)).stdout.trim();
}

export const denial: Step = {
  title: 'Deny one port',
  does: `Adds an access rule at the head office, and connects from paris to port ${TELNET} before and after.`,
  proves: 'one rule applies at every site, and leaves the other ports open.',
  async run({ lab }) {
    expect((await tryTelnet(lab)) === 'open', `port ${TELNET} is not open without a rule`);
    const rule = ['--from', 'branches', '--to', 'hq', '--ports', String(TELNET), '--reason', REASON];
    const shown = await typed(lab, 'hq', 'access', 'deny', ...rule);
    await until('the port is refused', async () => (await tryTelnet(lab)) === 'ECONNREFUSED');
    await fetchFile(lab, 'sample.bin');
    return [`port ${TELNET} is open`, ...shown, `port ${TELNET} is refused, and the download still works`];
  },
};

export const history: Step = {
  title: 'Find the change in the history',
  does: "Prints the cluster's timeline, and asks why the port is closed.",
  proves: 'the history has every change with its author and reason, and the repair.',
  async run({ lab }) {
    const timeline = await typed(lab, 'hq', 'history');
    const [from, to] = [lab.host('client').address.ipv4, lab.host('server').address.ipv4];
    const why = await typed(
      lab,
      'hq',
      'which',
      to,
      '--from',
      from,
      '--port',
      String(TELNET),
      '--peer',
      'paris',
    );
    const has = (lines: readonly string[], words: string) =>
      lines.join(' ').replace(/\s+/g, ' ').includes(words);
    expect(has(timeline, REASON) && has(why, REASON), 'the history lacks the reason for the rule');
    expect(has(timeline, ' drift '), 'the history lacks the repair');
    return [...timeline, ...why];
  },
};
