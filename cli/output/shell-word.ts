export { shellWord } from '../../src/vocabulary/text/shell-word.ts';
