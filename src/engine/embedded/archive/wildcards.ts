// The wildcards of `COPY` and .dockerignore, which follow Go's path.Match. Untrusted patterns never become regular
// expressions, because those can take exponential time.
import { normalize } from 'node:path/posix';

/** Matches any sequence, or one item. */
type Token = 'any' | ((item: string) => boolean);

const TOKEN = /\\(.)|\[(\^?)((?:\\.|[^\\\]])+)\]|./gsu;
const CLASS_MEMBER = /\\?(.)(?:-\\?(.))?/gsu;

/** Returns whether a pattern has `*`, `?`, `[` or an escaped character. */
export function hasWildcards(pattern: string): boolean {
  return /[*?[\\]/.test(pattern);
}

/** Returns a test for one file name. A bracket that is not closed is an ordinary character. */
export function nameMatcher(pattern: string): (name: string) => boolean {
  const tokens = [...pattern.matchAll(TOKEN)].map(([text, escaped, negation, members]): Token => {
    if (text === '*') return 'any';
    if (text === '?') return () => true;
    if (members === undefined) return (character) => character === (escaped ?? text);
    const ranges = [...members.matchAll(CLASS_MEMBER)].map(([, low = '', high = low]) => ({ low, high }));
    const isMember = (character: string) => ranges.some(({ low, high }) => low <= character && character <= high);
    return negation === '^' ? (character) => !isMember(character) : isMember;
  });
  return (name) => matchTokens(tokens, [...name]);
}

/** Returns whether the text of a .dockerignore file excludes a relative path. The last pattern that matches it or a parent decides. */
export function isIgnored(ignoreFile: string, path: string): boolean {
  const namesOf = (text: string) =>
    normalize(text)
      .split('/')
      .filter((name) => name !== '' && name !== '.');
  let result = false;
  for (const line of ignoreFile.split('\n')) {
    const isException = line.trim().startsWith('!');
    const parts = namesOf(line.trim().replace(/^!\s*/, ''));
    if (line.startsWith('#') || parts.length === 0) continue;
    const tokens = parts.map((part): Token => (part === '**' ? 'any' : nameMatcher(part)));
    if (matchTokens([...tokens, 'any'], namesOf(path))) result = !isException;
  }
  return result;
}

/** After a mismatch, only the most recent `any` needs to take another item, so the time is at most quadratic. */
function matchTokens(tokens: readonly Token[], items: readonly string[]): boolean {
  let retry: { readonly token: number; readonly item: number } | undefined;
  let token = 0;
  for (let item = 0; item < items.length; ) {
    const test = tokens[token];
    if (test === 'any') {
      token++;
      retry = { token, item: item + 1 };
    } else if (test?.(items[item] ?? '')) {
      token++;
      item++;
    } else if (retry !== undefined) {
      ({ token, item } = retry);
      retry = { token, item: item + 1 };
    } else return false;
  }
  return tokens.slice(token).every((rest) => rest === 'any');
}
