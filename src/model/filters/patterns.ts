import { RE2JS, RE2JSSyntaxException } from 're2js';
import { filterError } from './errors.ts';

/** The limit on the total size of a request's patterns, in characters, with counted repetitions written out. */
const MAX_EXPANDED_CHARACTERS = 2_000;

/** The limit on the work of matching. At worst, a step is taken for each instruction and each character of a text. */
const MAX_STEPS = 10_000_000;

/** Most patterns are a name with optional anchors. They are compared as strings, and they count toward no limit. */
const LITERAL = /^(\^?)((?:[\w/:@-]|\\\.)*)(\$?)$/;

/** Reports whether a pattern matches any part of a text. Throws `pattern-too-expensive` if the work limit is reached. */
export type PatternTest = (text: string) => boolean;

/**
 * Compiles the regular expressions of one request. They have Go's syntax, as in Docker, and they are matched without
 * backtracking. All of them share the limits, because the daemon does nothing else while it matches.
 */
export class PatternMatcher {
  #characters = 0;
  #steps = 0;

  /**
   * Returns `undefined` if the pattern is not a valid regular expression.
   *
   * @throws `pattern-too-expensive`
   */
  compile(pattern: string): PatternTest | undefined {
    const literal = literalTest(pattern);
    if (literal !== undefined) return literal;
    this.#characters += expandedLength(pattern);
    if (this.#characters > MAX_EXPANDED_CHARACTERS) throw tooExpensive('use shorter patterns and fewer repetitions');
    // The compiler folds the case of a range one character at a time, which takes milliseconds for a wide one.
    if (/\(\?[msU-]*i/.test(pattern) && /\\[xpP]|[^ -~]/.test(pattern))
      throw tooExpensive('a case-insensitive pattern can contain only ASCII characters');
    const expression = parse(pattern);
    if (expression === undefined) return undefined;
    const instructions = expression.programSize();
    return (text) => {
      this.#steps += instructions * (text.length + 1);
      if (this.#steps > MAX_STEPS) throw tooExpensive('use fewer or simpler patterns');
      return expression.test(text);
    };
  }
}

const tooExpensive = (reason: string) => filterError('pattern-too-expensive', { reason });

function parse(pattern: string): RE2JS | undefined {
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    if (error instanceof RE2JSSyntaxException) return undefined;
    throw error;
  }
}

function literalTest(pattern: string): PatternTest | undefined {
  const [, start, escaped, end] = LITERAL.exec(pattern) ?? [];
  if (escaped === undefined) return undefined;
  const literal = escaped.replaceAll('\\.', '.');
  if (start && end) return (text) => text === literal;
  if (start) return (text) => text.startsWith(literal);
  return end ? (text) => text.endsWith(literal) : (text) => text.includes(literal);
}

/**
 * Returns an upper bound on the length of a pattern once its counted repetitions are written out, as the compiler does.
 * A count after a group, or after the `\E` of a quotation that may follow one, is assumed to repeat the whole pattern.
 */
function expandedLength(pattern: string): number {
  let length = pattern.length;
  let copies = 1;
  for (const [, groupEnd, min, max] of pattern.matchAll(/(\)|\\E)?\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.max(1, Number(max || min));
    if (groupEnd === undefined) length += count;
    else copies *= count;
  }
  return length * copies;
}
