import { RE2JS } from 're2js';

/** Environment variables of an image, by name. */
export type Variables = ReadonlyMap<string, string>;

/** The deepest nesting of `${a:-${b}}`. It keeps the recursion from overflowing the stack. */
const MAX_NESTING = 32;
/** Variables can double in size with each instruction. Linux limits one argument or variable to the same size. */
const MAX_WORD_CHARACTERS = 128 * 1024;
/** Limits the value, the pattern and the replacement of a substitution together. The work grows with their product. */
const MAX_PATTERN_CHARACTERS = 2048;

/**
 * Splits the arguments of a Dockerfile instruction on whitespace and resolves quotes, escapes and variables: `a="b c"
 * d\ e $F`. The values of variables are not split. See "Environment replacement" in the Dockerfile reference.
 */
export function splitWords(text: string, variables: Variables, escapeCharacter = '\\'): string[] {
  return splitRawWords(text, escapeCharacter).map((word) => expand(word, variables, escapeCharacter));
}

/** Splits on whitespace that is neither quoted nor escaped, and leaves each word as it is. */
export function splitRawWords(text: string, escapeCharacter = '\\'): string[] {
  const words: string[] = [];
  let word = '';
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const character = text.charAt(at);
    if (quote === '' && /\s/.test(character)) {
      if (word !== '') words.push(word);
      word = '';
      continue;
    }
    word += character;
    if (character === escapeCharacter && quote !== "'") word += text.charAt(++at);
    else if (character === quote) quote = '';
    else if (quote === '' && (character === '"' || character === "'")) quote = character;
  }
  return word === '' ? words : [...words, word];
}

/** Resolves quotes, escapes and variables without splitting on whitespace. */
export function expand(text: string, variables: Variables, escapeCharacter = '\\'): string {
  return new WordReader(text, variables, escapeCharacter).read();
}

/** Resolves variables in the text of a here-document. Quotes are ordinary characters there, and a backslash escapes any character. */
export function expandDocument(text: string, variables: Variables): string {
  return new WordReader(text, variables, '\\').readDocument();
}

class WordReader {
  readonly #text: string;
  readonly #variables: Variables;
  readonly #escape: string;
  #position = 0;
  #nesting = 0;
  #expandedCharacters = 0;

  constructor(text: string, variables: Variables, escapeCharacter: string) {
    this.#text = text;
    this.#variables = variables;
    this.#escape = escapeCharacter;
  }

  /** Reads up to the end of the text, or up to an unquoted `end`, which it does not consume. */
  read(end?: string, { isPattern = false } = {}): string {
    let word = '';
    while (this.#position < this.#text.length && this.#peek() !== end) {
      const character = this.#consume();
      if (character === "'") word += this.#readSingleQuoted();
      else if (character === '"') word += this.#readDoubleQuoted();
      else if (character === this.#escape) word += (isPattern ? '\\' : '') + this.#consume();
      else if (character === '$') word += this.#readVariable();
      else word += character;
    }
    return word;
  }

  readDocument(): string {
    let text = '';
    while (this.#position < this.#text.length) {
      const character = this.#consume();
      if (character === '$') text += this.#readVariable();
      else if (character === this.#escape) text += this.#consume();
      else text += character;
    }
    return text;
  }

  #peek(): string {
    return this.#text.charAt(this.#position);
  }

  #consume(): string {
    return this.#text.charAt(this.#position++);
  }

  /** Consumes and returns the match of a sticky pattern, or an empty string. */
  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#position;
    const match = pattern.exec(this.#text)?.[0] ?? '';
    this.#position += match.length;
    return match;
  }

  #readSingleQuoted(): string {
    const end = this.#text.indexOf("'", this.#position);
    if (end === -1) throw new Error('unexpected end of statement while looking for matching single-quote');
    const inside = this.#text.slice(this.#position, end);
    this.#position = end + 1;
    return inside;
  }

  #readDoubleQuoted(): string {
    let inside = '';
    while (this.#position < this.#text.length) {
      const character = this.#consume();
      if (character === '"') return inside;
      if (character === '$') inside += this.#readVariable();
      else if (character === this.#escape && ['"', '$', this.#escape].includes(this.#peek())) inside += this.#consume();
      else inside += character;
    }
    throw new Error('unexpected end of statement while looking for matching double-quote');
  }

  /** Reads what follows a dollar sign. As in Docker, the shell's special parameters, such as `$1` and `$$`, are unset. */
  #readVariable(): string {
    const hasBraces = this.#match(/\{/y) !== '';
    const name = this.#match(/\d+|[@*#?$!-]|[\p{L}\d_]+/uy);
    if (name === '' && hasBraces) throw new Error('syntax error: bad substitution');
    if (name === '') return '$';
    if (++this.#nesting > MAX_NESTING) throw new Error('the substitutions are nested too deeply');
    const value = hasBraces ? this.#readModifier(name) : (this.#variables.get(name) ?? '');
    this.#nesting--;
    this.#expandedCharacters += value.length;
    if (this.#expandedCharacters > MAX_WORD_CHARACTERS) throw new Error('the values of the variables are too long');
    return value;
  }

  /** Reads the rest of `${name}`, `${name:-default}`, `${name:+alternative}` or `${name:?message}`. The colon is optional. */
  #readModifier(name: string): string {
    const operator = this.#match(/##?|%%?|\/\/?/y);
    if (operator !== '') return this.#readPattern(this.#variables.get(name) ?? '', operator);
    const modifier = this.#match(/:?[-+?]/y);
    const word = modifier === '' ? '' : this.read('}');
    const end = this.#consume();
    if (end === '') throw new Error("syntax error: missing '}'");
    if (end !== '}') throw new Error(`unsupported modifier (${end}) in the substitution of ${name}`);
    const value = this.#variables.get(name);
    const isMissing = value === undefined || (value === '' && modifier.startsWith(':'));
    if (modifier.endsWith('+')) return isMissing ? '' : word;
    if (isMissing && modifier.endsWith('?')) throw new Error(`${name}: ${word || 'is not allowed to be unset'}`);
    return isMissing ? word : value;
  }

  /** Reads the rest of `${name#prefix}`, `${name%suffix}` or `${name/pattern/replacement}`. The operator may be doubled. */
  #readPattern(value: string, operator: string): string {
    const readUntil = (end: string, isPattern: boolean) => {
      const word = this.read(end, { isPattern });
      if (this.#consume() !== end) throw new Error(`syntax error: missing '${end}'`);
      return word;
    };
    const isReplacement = operator.startsWith('/');
    const pattern = readUntil(isReplacement ? '/' : '}', true);
    const replacement = isReplacement ? readUntil('}', false) : '';
    if (value.length + pattern.length + replacement.length > MAX_PATTERN_CHARACTERS)
      throw new Error('the substitution with a pattern is too long');
    return substitute(value, operator, pattern, replacement);
  }
}

/** The pattern is untrusted, so it is matched with RE2, which does not backtrack. */
function substitute(value: string, operator: string, pattern: string, replacement: string): string {
  const expression = pattern.replaceAll(/\\?(.)/gsu, (token, character: string) => {
    if (token === '*') return operator === '#' ? '.*?' : '.*';
    return token === '?' ? '.' : RE2JS.quote(character);
  });
  const matcher = (source: string) => RE2JS.compile(source).matcher(value);
  if (operator.startsWith('#')) return matcher(`^${expression}`).replaceFirst('');
  if (operator === '%') return matcher(`^(.*)${expression}$`).replaceFirst('$1');
  if (operator === '%%') return matcher(`${expression}$`).replaceFirst('');
  const matches = matcher(expression);
  let result = '';
  let end = 0;
  while (matches.find()) {
    result += value.slice(end, matches.start()) + replacement;
    end = matches.end();
    if (operator === '/' || end === value.length) break;
  }
  return result + value.slice(end);
}

/** Matches an array that a comment follows. The group is the array, in which brackets can only be parts of strings. */
const COMMENTED_LIST = /^(\[(?:"(?:[^"\\]|\\.)*"|[\s,])*\])\s*#/;

/**
 * Parses the exec form of an instruction. Returns `undefined` for anything but a JSON array, which is the shell form.
 * A comment after the array is ignored, as by Docker's classic builder.
 */
export function parseJsonList(args: string): readonly string[] | undefined {
  if (!args.startsWith('[')) return undefined;
  let list: unknown[];
  try {
    list = JSON.parse(COMMENTED_LIST.exec(args)?.[1] ?? args);
  } catch {
    return undefined;
  }
  if (list.every((item) => typeof item === 'string')) return list;
  throw new Error('when using JSON array syntax, arrays must be comprised of strings only');
}
