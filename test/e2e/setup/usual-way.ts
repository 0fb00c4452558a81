/** The usual way through `arctic setup` on two hosts, as a person takes it at 80x24. */
import { PLACEMENTS, type Placement } from '../../../cli/setup/placement.ts';
import type { Host } from '../scenes/bare-hosts.ts';
import type { Person } from '../scenes/terminal.ts';

/** These two also match the wizard of releases before 1.10. */
export const FIRST_QUESTION = /\? (What do you want to do\?|This host)\n/;
export const ONE_WAY = /^(Accelerate one way|is the first)/;
export const SUMMARY = /\? Go ahead, or choose a setting to change\n[\s\S]*\(arrow keys/;

/** A person whose answers are counted. */
export interface Operator extends Person {
  answers(): number;
  /** Waits for the question, types the text and presses Enter. */
  answer(question: RegExp, text?: string): Promise<void>;
  /** Waits for the question, moves to the line that matches and presses Enter. */
  choose(question: RegExp, line: RegExp): Promise<void>;
  /** The same without moving: the line must be the default. */
  accept(question: RegExp, line: RegExp): Promise<void>;
}

export function operate(person: Person): Operator {
  let count = 0;
  const cursor = () => [...person.screen().matchAll(/^> (.*)$/gm)].at(-1)?.[1] ?? '';
  const enter = () => {
    person.press('enter');
    count += 1;
  };
  return {
    ...person,
    answers: () => count,
    async answer(question, text = '') {
      await person.sees(question, 120_000);
      person.type(text);
      enter();
    },
    async accept(question, line) {
      await person.sees(question, 90_000);
      await person.sees(/\(arrow keys, then Enter\)$/);
      if (!line.test(cursor()))
        throw new Error(`the default is not ${line}; the screen:\n${person.screen()}`);
      enter();
    },
    async choose(question, line) {
      await person.sees(question, 90_000);
      await person.sees(/\(arrow keys, then Enter\)$/);
      for (const passed = new Set<string>(); !line.test(cursor());) {
        const before = cursor();
        if (passed.has(before)) throw new Error(`no line is ${line}; the screen:\n${person.screen()}`);
        passed.add(before);
        person.press('down');
        const other = before.replace(/[^\w ]/g, '\\$&');
        await person.sees(
          new RegExp(`\\n> (?!${other}\\n).*\\n(?:(?!> ).*\\n)*\\(arrow keys, then Enter\\)$`),
        );
      }
      enter();
    },
  };
}

/** Sets up the first host for one-way services, with every default but for the role `full`. Gives the token of the line that it prints. */
export async function setUpFirst(
  host: Host,
  name = 'exit',
  role: 'limited' | 'full' = 'limited',
): Promise<{ person: Operator; token: string }> {
  const person = operate(host.setup('--name', name));
  await person.choose(FIRST_QUESTION, ONE_WAY);
  if (role === 'full') {
    await person.choose(SUMMARY, /^Next host/);
    await person.choose(/\? Role of the next host\n/, /^full/);
    await person.sees(/Next host +full/);
  }
  await person.accept(SUMMARY, /^Go ahead/);
  const code = await person.leaves();
  const token = /arctic setup --join[\s\\]+(sec_\S+:\d+)$/m.exec(person.screen())?.[1];
  if (code !== 0 || token === undefined) throw new Error(`setup ended with ${code}:\n${person.screen()}`);
  return { person, token };
}

/** Pastes that line on the second host, and answers until the service is being made. */
export async function joinAndRoute(
  host: Host,
  token: string,
  network = '10.91.3.0/24',
  ...flags: string[]
): Promise<Operator> {
  const person = operate(host.setup('--join', token, '--name', 'entry', ...flags));
  await person.accept(SUMMARY, /^Go ahead/);
  await person.accept(/\? Network behind \S+\n/, new RegExp(`^${network}[ ,]`));
  return person;
}

/** The last questions. Gives the screen with the verdict; unless the host serves only itself, setup then waits for a client. */
export async function placeAndTest(
  person: Operator,
  placement: Placement,
  lineTest = false,
): Promise<string> {
  await person.choose(/\? Where is this host in the network\?\n/, new RegExp(`^${PLACEMENTS[placement]}`));
  if (/\? Also carry/.test(await person.sees(/\? (Also carry|Run a path test)/)))
    await person.answer(/\? Also carry/);
  await person.answer(/\? Run a path test/, lineTest ? 'y' : 'n');
  return person.sees(/^While .* is unreachable, this traffic/m, 180_000);
}
