/** The part of `npm run format` for C, C++ and shell files. */
import { ROOT } from './checks.ts';
import { formatOtherLanguages } from './other-languages.ts';

for (const reason of formatOtherLanguages(ROOT)) process.stderr.write(`${reason}\n`);
