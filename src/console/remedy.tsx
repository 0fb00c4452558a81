import { leadText, placeText, type Step } from '../vocabulary/remedy.ts';
import { Copyable } from './parts.tsx';

/** A step may come from another member. So only a plain call of one of these programs gets a button, and no shell syntax. */
const PLAIN = /^(arctic|systemctl|journalctl|sysctl|modprobe|timedatectl) [\w =:,./@-]+$/;

interface Props {
  readonly condition: { readonly steps: readonly Step[] };
  /** The members that report it. The reader's browser is on none of them, so each command names its host. */
  readonly hosts: readonly string[];
}

const MAX_NAMED = 3;

/** A request to the agent is needed once. Work on the host itself is needed on each one. */
function reporters({ right }: Step, hosts: readonly string[]): string {
  if (right === 'credential' || right === 'full_member') return hosts.slice(0, MAX_NAMED).join(' or ');
  return hosts.length > MAX_NAMED ? 'each of these hosts' : hosts.join(' and ');
}

function Action({ step, hosts }: Pick<Props, 'hosts'> & { readonly step: Step }) {
  const { text, command } = step;
  if (command === null) return <p class="muted">{leadText(step)}</p>;
  const placed = { ...step, host: step.host ?? reporters(step, hosts) };
  return PLAIN.test(command) ? (
    <>
      <p class="muted">{text}</p>
      <Copyable label={`Run ${placeText(placed)}`} text={command} />
    </>
  ) : (
    <p class="muted">
      {leadText(placed)} <code>{command}</code>
    </p>
  );
}

export const Remedy = ({ condition, hosts }: Props) => (
  <>
    {condition.steps.map((step) => (
      <Action key={`${step.text} ${step.command}`} step={step} hosts={hosts} />
    ))}
  </>
);
