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

/** The patterns of .dockerignore, `--exclude` or `--parents`. `**` stands for any directories, and `!` starts an exception. */
export class PathPatterns {
  readonly #rules: ReadonlyArray<{ readonly isException: boolean; readonly tokens: readonly Token[] }>;

  constructor(patterns: readonly string[]) {
    this.#rules = patterns.flatMap((pattern) => {
      const parts = namesOf(pattern.trim().replace(/^!\s*/, ''));
      const tokens = parts.flatMap((part, index): Token[] => {
        // At the end, ** matches what a directory contains, but not the directory.
        if (part === '**' && index < parts.length - 1) return ['any'];
        return part.startsWith('**') ? ['any', nameMatcher(part)] : [nameMatcher(part)];
      });
      return parts.length === 0 ? [] : [{ isException: pattern.trim().startsWith('!'), tokens: [...tokens, 'any'] }];
    });
  }

  static ofIgnoreFile(text: string): PathPatterns {
    return new PathPatterns(text.split('\n').filter((line) => !line.startsWith('#')));
  }

  /** Tests a relative path. The last pattern that matches it or a parent decides. */
  matches(path: string): boolean {
    const names = namesOf(path);
    return this.#rules.findLast(({ tokens }) => matchTokens(tokens, names))?.isException === false;
  }

  /** Returns whether a path and everything below it match, so that a directory need not be read. */
  matchesTree(path: string): boolean {
    const names = namesOf(path);
    const last = this.#rules.findLast(({ isException, tokens }) =>
      (isException ? startsWith : matchTokens)(tokens, names),
    );
    return last?.isException === false;
  }

  /** Returns false only if neither a path nor anything below it matches. */
  mayMatchBelow(path: string): boolean {
    const names = namesOf(path);
    return this.#rules.some(({ isException, tokens }) => !isException && startsWith(tokens, names));
  }
}

function namesOf(path: string): string[] {
  return normalize(path)
    .split('/')
    .filter((name) => name !== '' && name !== '.');
}

/** Returns whether the items can be the beginning of a match. */
function startsWith(tokens: readonly Token[], items: readonly string[]): boolean {
  for (const [index, item] of items.entries()) {
    const test = tokens[index];
    if (test === 'any') return true;
    if (!test?.(item)) return false;
  }
  return true;
}

/** After a mismatch, only the most recent `any` needs to take another item, so the time is at most quadratic. */
function matchTokens(tokens: readonly Token[], items: readonly string[]): boolean {
  let retry: { readonly token: number; readonly item: number } | undefined;
  let token = 0;
  for (let item = 0; item < items.length;) {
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
