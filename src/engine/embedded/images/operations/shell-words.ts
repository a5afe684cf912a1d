/** Environment variables of an image, by name. */
export type Variables = ReadonlyMap<string, string>;

/**
 * Splits the arguments of a Dockerfile instruction on whitespace and resolves quotes, backslashes and variables: `a="b
 * c" d\ e $F`. See "Environment replacement" in the Dockerfile reference.
 */
export function splitWords(text: string, variables: Variables): string[] {
  const words: string[] = [];
  const reader = new WordReader(text, variables);
  for (let word = reader.next(); word !== undefined; word = reader.next()) words.push(word);
  return words;
}

/** Resolves quotes, backslashes and variables without splitting on whitespace. */
export function expand(text: string, variables: Variables): string {
  return new WordReader(text, variables).readAll();
}

class WordReader {
  readonly #text: string;
  readonly #variables: Variables;
  #position = 0;

  constructor(text: string, variables: Variables) {
    this.#text = text;
    this.#variables = variables;
  }

  next(): string | undefined {
    while (/\s/.test(this.#peek())) this.#position += 1;
    return this.#position < this.#text.length ? this.#read((character) => /\s/.test(character)) : undefined;
  }

  readAll(): string {
    return this.#read(() => false);
  }

  #peek(): string {
    return this.#text.charAt(this.#position);
  }

  #consume(): string {
    return this.#text.charAt(this.#position++);
  }

  #read(isEnd: (character: string) => boolean): string {
    let word = '';
    while (this.#position < this.#text.length && !isEnd(this.#peek())) {
      const character = this.#consume();
      if (character === "'") word += this.#readSingleQuoted();
      else if (character === '"') word += this.#readDoubleQuoted();
      else if (character === '\\') word += this.#consume();
      else if (character === '$') word += this.#readVariable();
      else word += character;
    }
    return word;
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
      else if (character === '\\' && /["$\\]/.test(this.#peek())) inside += this.#consume();
      else inside += character;
    }
    throw new Error('unexpected end of statement while looking for matching double-quote');
  }

  #readVariable(): string {
    const rest = this.#text.slice(this.#position);
    const plain = /^[A-Za-z_][A-Za-z0-9_]*/.exec(rest)?.[0];
    if (plain !== undefined) {
      this.#position += plain.length;
      return this.#variables.get(plain) ?? '';
    }
    const [match, name = '', operator, alternative = ''] =
      /^\{([A-Za-z_][A-Za-z0-9_]*)(?::([-+])([^}]*))?\}/.exec(rest) ?? [];
    if (match === undefined) return '$';
    this.#position += match.length;
    const value = this.#variables.get(name) ?? '';
    if (operator === '-') return value === '' ? alternative : value;
    return operator === '+' ? (value === '' ? '' : alternative) : value;
  }
}
