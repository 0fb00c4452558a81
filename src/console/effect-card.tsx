import type { Effect, EffectKind } from '../vocabulary/effect.ts';
import { EFFECT_WORDS, fateText, restLines, subjectText } from '../vocabulary/text/effect-text.ts';
import { Badge } from './parts.tsx';

const MAX_SHOWN = 20;

const TONES: Readonly<Record<EffectKind, string>> = {
  unencrypted: 'removed',
  unguarded: 'removed',
  refused: 'removed',
  moved: 'changed',
  carried: 'added',
  allowed: 'added',
  failover: 'changed',
};

export function EffectCard({ effect }: { readonly effect: Effect }) {
  const shown = effect.changes.slice(0, MAX_SHOWN);
  return (
    <section class="card finding">
      <h3>Effect on traffic{shown.length === 0 && effect.complete && ': none'}</h3>
      {shown.map((change) => (
        <div key={subjectText(change)} class="heading">
          <Badge tone={TONES[change.kind]}>{EFFECT_WORDS[change.kind]}</Badge>
          <span class="grow">{subjectText(change)}</span>
          <span class="muted">
            {fateText(change.before)} → {fateText(change.after)}
          </span>
        </div>
      ))}
      {restLines(effect, shown).map((line) => (
        <p key={line} class="muted">
          {line}
        </p>
      ))}
    </section>
  );
}
