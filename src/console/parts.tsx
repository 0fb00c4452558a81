/** Small pieces that several pages use. */
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { LogEvent } from './answers.ts';
import { hrefOf, type Move } from './place.ts';
import { useSession } from './session.ts';

type Children = { readonly children: ComponentChildren };

export const Link = ({ to, children }: { readonly to: Move } & Children) => (
  <a href={hrefOf(useSession().place, to)}>{children}</a>
);

/** `tone` is a state or kind that styles/base.css gives a colour. */
export const Badge = ({ tone, children = tone }: { readonly tone: string } & Partial<Children>) => (
  <span class="badge" data-tone={tone}>
    {children}
  </span>
);

/** Numbered names differ at their end, so a name that lacks room loses its middle. */
export function Name({ text }: { readonly text: string }) {
  const letters = [...text];
  const cut = letters.length > 8 ? -4 : letters.length;
  return (
    <span class="name">
      <span>{letters.slice(0, cut).join('')}</span>
      {letters.slice(cut).join('')}
    </span>
  );
}

export const Time = ({ of }: { readonly of: string }) => <>{useSession().zone.text(of)}</>;

export const Problem = ({ error }: { readonly error: string | undefined }) =>
  error ? (
    <p class="problem" role="alert">
      {error}
    </p>
  ) : null;

export const Empty = ({ children }: Children) => <p class="empty">{children}</p>;

/** Stands in for a page until its first answer, which can take seconds in a large cluster. */
export const Pending = ({ error }: { readonly error: string | undefined }) =>
  error ? <Problem error={error} /> : <Empty>Loading…</Empty>;

export const NeedsScope = ({ scope }: { readonly scope: string }) => (
  <Empty>This needs a credential with the scope {scope}.</Empty>
);

export const Author = ({ by }: { readonly by: Pick<LogEvent, 'actor' | 'address' | 'host' | 'reason'> }) => (
  <span class="author">
    <b>{by.actor}</b>
    {by.address && ` from ${by.address}`} on {by.host}
    {by.reason && (
      <q class="reason" dir="auto">
        {by.reason}
      </q>
    )}
  </span>
);

export const Table = ({ columns, children }: { readonly columns: readonly string[] } & Children) => (
  <table>
    <thead>
      <tr>
        {columns.map((column) => (
          <th key={column} scope="col">
            {column}
          </th>
        ))}
      </tr>
    </thead>
    <tbody>{children}</tbody>
  </table>
);

export function Copyable({ text, label }: { readonly text: string; readonly label: string }) {
  const code = useRef<HTMLElement>(null);
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(true);
    } catch {
      // Without TLS there is no clipboard API.
      if (code.current) getSelection()?.selectAllChildren(code.current);
      setCopied(document.execCommand('copy'));
    }
  };
  return (
    <div class="copyable">
      <span class="muted">{label}</span>
      <code ref={code}>{text}</code>
      <button type="button" aria-live="polite" onClick={copy} onBlur={() => setCopied(false)}>
        {copied ? 'Copied' : 'Copy'}
      </button>
    </div>
  );
}
