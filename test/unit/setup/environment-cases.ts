/** Settings files, one byte to a character. test/e2e/package/settings.long.test.ts gives them to systemd too. */
import fc from '../../properties.ts';

export const CASES: readonly (readonly [text: string, values: Record<string, string>])[] = [
  ['A=1\r\nB="x y"\r\n', { A: '1', B: 'x y' }],
  ['A=1\rB=2', { A: '1', B: '2' }],
  ['\xef\xbb\xbfA=1\nB=2\n', { B: '2' }],
  ['A=1\nA=2\n', { A: '2' }],
  [' A = 1 # no comment \n;B=2\nexport C=3\n', { A: '1 # no comment' }],
  ['A=1,\\\n2\nB=a\\ b\\ \n', { A: '1,2', B: 'a b ' }],
  [`A="a\\n\\$\\"" 'b\\' c"d"\n`, { A: 'a\\n$"b\\c"d"' }],
  ['A="open\nB=2\n', { A: 'open\nB=2\n' }],
  ['# caf\xe9\nA=caf\xc3\xa9\n', { A: 'café' }],
  ['A=1\nB=caf\xe9\n', {}],
  ['A=1\n\0', {}],
];

const PIECES = [
  '\nA=',
  '\nB=',
  '\r\nC=',
  'A=',
  '\\\n',
  '\n#',
  '\xc3\xa0',
  '\xef\xbb\xbf',
  ...'Ax= \t\r\n"\'\\#;$',
];

export const anyFile = fc
  .array(fc.constantFrom(...PIECES), { maxLength: 24, size: 'max' })
  .map((pieces) => Buffer.from(pieces.join(''), 'latin1'));

export const anyValue = fc.string({ unit: fc.constantFrom(...'x é"\'\\#$`=') });
