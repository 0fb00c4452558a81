import t from 'tap';
import { GLOBAL_FLAGS } from '../../../cli/parse/global-flags.ts';
import { GROUPS } from '../../../cli/table.ts';
import { retiredWordsIn } from '../../../ops/docs/retired-words.ts';

/** Flags, quoted values and the name of a file format are not prose. */
const prose = (text: string) => text.replaceAll(/--[a-z-]+|'[a-z-]+'|JSON Lines/g, '_');

t.test('the help uses no retired word', async (t) => {
  const texts = [
    ...[...GROUPS, ...GLOBAL_FLAGS].map(({ summary }) => summary),
    ...GROUPS.flatMap(({ commands }) => commands).flatMap((command) => [
      command.summary,
      command.description ?? '',
      ...(command.legends ?? []).flatMap(({ rows }) => rows.map(([, meaning]) => meaning)),
      ...[...(command.args ?? []), ...(command.flags ?? [])].map(({ summary }) => summary),
      ...command.examples.map(({ says }) => says),
    ]),
  ];
  t.ok(texts.length > 500, 'the whole table is read');
  t.strictSame(
    texts.flatMap((text) => retiredWordsIn(prose(text)).map(({ found, use }) => ({ text, found, use }))),
    [],
  );
});
