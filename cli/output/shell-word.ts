export { shellWord } from '../../events/text/shell-word.ts';
