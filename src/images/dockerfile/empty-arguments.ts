import { splitRawWords } from '../operations/shell-words.ts';
import { parseDockerfile } from './parser.ts';

/**
 * Lists the arguments that a Dockerfile declares, and that get a value neither from a default nor from `given`.
 *
 * @throws {Error} If the Dockerfile is invalid.
 */
export function emptyArguments(dockerfile: string, given: readonly string[]): string[] {
  const declarations = parseDockerfile(dockerfile).filter(({ keyword }) => keyword === 'ARG');
  const words = declarations.flatMap(({ args, escapeCharacter }) => splitRawWords(args, escapeCharacter));
  const withValue = new Set(given);
  const declared = new Set<string>();
  for (const word of words) {
    const [name = '', fallback = ''] = word.split(/=(.*)/s, 2);
    declared.add(name);
    if (!['', '""', "''"].includes(fallback)) withValue.add(name);
  }
  return [...declared.difference(withValue)];
}
