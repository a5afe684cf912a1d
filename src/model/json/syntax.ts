import { modelError } from '../errors.ts';

/**
 * A JSON syntax tree that preserves member order, duplicate keys and the digits of numbers. Go decodes keys in order,
 * letting the last duplicate win and merging duplicate objects, which cannot be reproduced from a plain JavaScript
 * object.
 */
export type Json =
  | { readonly kind: 'null' }
  | { readonly kind: 'bool'; readonly value: boolean }
  | { readonly kind: 'number'; readonly text: string }
  | { readonly kind: 'string'; readonly value: string }
  | { readonly kind: 'array'; readonly items: readonly Json[] }
  | { readonly kind: 'object'; readonly members: ReadonlyArray<readonly [string, Json]> };

/**
 * Selects the wording of errors. `stream` is for request bodies and follows Go's `Decoder`; only whitespace may follow
 * the document. `text` is for complete strings and follows Go's `Unmarshal`.
 */
export type JsonSource = 'stream' | 'text';

/** The nesting limit for the recursive parser, far deeper than any API object. Go's limit is 10,000. */
const MAX_DEPTH = 200;

/**
 * The limit on the values in a document. Two megabytes can hold a million, and each costs far more than its bytes in
 * every later step. A service that publishes a range of 20,000 ports has half this number.
 */
const MAX_VALUES = 200_000;

/** Parses one JSON document. Invalid input is rejected (400) with the message of Go's scanner. */
export function parseJson(text: string, source: JsonSource = 'stream'): Json {
  return new Reader(text, source).document();
}

const NULL: Json = { kind: 'null' };
const escapes = new Set(['"', '\\', '/', 'b', 'f', 'n', 'r', 't']);
const literals = new Map<string, readonly [string, Json]>([
  ['t', ['true', { kind: 'bool', value: true }]],
  ['f', ['false', { kind: 'bool', value: false }]],
  ['n', ['null', NULL]],
]);

class Reader {
  readonly #text: string;
  readonly #source: JsonSource;
  #offset = 0;
  #values = 0;

  constructor(text: string, source: JsonSource) {
    this.#text = text;
    this.#source = source;
  }

  document(): Json {
    this.#skipSpace();
    if (this.#offset >= this.#text.length)
      throw modelError(this.#source === 'stream' ? 'json-empty' : 'json-unexpected-end');
    const value = this.#value(0);
    this.#skipSpace();
    if (this.#offset < this.#text.length) {
      if (this.#source === 'stream') throw modelError('json-trailing');
      this.#unexpected('after top-level value');
    }
    return value;
  }

  #value(depth: number): Json {
    if (depth > MAX_DEPTH) throw modelError('json-too-deep');
    if (++this.#values > MAX_VALUES) throw modelError('json-too-many-values', { limit: MAX_VALUES });
    const first = this.#peek();
    if (first === '{') return this.#object(depth);
    if (first === '[') return this.#array(depth);
    if (first === '"') return { kind: 'string', value: this.#string() };
    if (first === '-' || isDigit(first)) return this.#number();
    const literal = literals.get(first);
    return literal === undefined ? this.#unexpected('looking for beginning of value') : this.#literal(...literal);
  }

  #object(depth: number): Json {
    this.#offset++;
    const members: (readonly [string, Json])[] = [];
    if (this.#peekAfterSpace() === '}') {
      this.#offset++;
      return { kind: 'object', members };
    }
    for (;;) {
      if (this.#peekAfterSpace() !== '"') this.#unexpected('looking for beginning of object key string');
      const key = this.#string();
      if (this.#peekAfterSpace() !== ':') this.#unexpected('after object key');
      this.#offset++;
      this.#peekAfterSpace();
      members.push([key, this.#value(depth + 1)]);
      const next = this.#peekAfterSpace();
      if (next !== ',' && next !== '}') this.#unexpected('after object key:value pair');
      this.#offset++;
      if (next === '}') return { kind: 'object', members };
    }
  }

  #array(depth: number): Json {
    this.#offset++;
    const items: Json[] = [];
    if (this.#peekAfterSpace() === ']') {
      this.#offset++;
      return { kind: 'array', items };
    }
    for (;;) {
      this.#peekAfterSpace();
      items.push(this.#value(depth + 1));
      const next = this.#peekAfterSpace();
      if (next !== ',' && next !== ']') this.#unexpected('after array element');
      this.#offset++;
      if (next === ']') return { kind: 'array', items };
    }
  }

  /** Reads a string. Lone surrogates are replaced, as in Go. */
  #string(): string {
    const start = this.#offset++;
    let isPlain = true;
    for (;;) {
      const code = this.#text.charCodeAt(this.#offset);
      if (code === 0x22) break;
      if (Number.isNaN(code)) this.#unexpectedEnd();
      if (code < 0x20) this.#unexpected('in string literal');
      if (code === 0x5c) {
        isPlain = false;
        this.#escape();
      } else this.#offset++;
    }
    this.#offset++;
    if (isPlain) return this.#text.slice(start + 1, this.#offset - 1);
    const value: unknown = JSON.parse(this.#text.slice(start, this.#offset));
    return String(value).toWellFormed();
  }

  #escape(): void {
    this.#offset++;
    const kind = this.#peek();
    if (kind !== 'u') {
      if (!escapes.has(kind)) this.#unexpected('in string escape code');
      this.#offset++;
      return;
    }
    this.#offset++;
    for (let digits = 0; digits < 4; digits++) {
      if (!/^[0-9a-fA-F]$/.test(this.#peek())) this.#unexpected('in \\u hexadecimal character escape');
      this.#offset++;
    }
  }

  #number(): Json {
    const start = this.#offset;
    if (this.#text[this.#offset] === '-') {
      this.#offset++;
      if (!isDigit(this.#peek())) this.#unexpected('in numeric literal');
    }
    if (this.#text[this.#offset] === '0') this.#offset++;
    else this.#digits();
    if (this.#text[this.#offset] === '.') {
      this.#offset++;
      if (!isDigit(this.#peek())) this.#unexpected('after decimal point in numeric literal');
      this.#digits();
    }
    if (this.#text[this.#offset] === 'e' || this.#text[this.#offset] === 'E') {
      this.#offset++;
      if (this.#peek() === '+' || this.#peek() === '-') this.#offset++;
      if (!isDigit(this.#peek())) this.#unexpected('in exponent of numeric literal');
      this.#digits();
    }
    return { kind: 'number', text: this.#text.slice(start, this.#offset) };
  }

  #digits(): void {
    while (isDigit(this.#text[this.#offset] ?? '')) this.#offset++;
  }

  #literal(word: string, value: Json): Json {
    for (const expected of word) {
      if (this.#peek() !== expected) this.#unexpected(`in literal ${word} (expecting '${expected}')`);
      this.#offset++;
    }
    return value;
  }

  #skipSpace(): void {
    for (;;) {
      const code = this.#text.charCodeAt(this.#offset);
      if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return;
      this.#offset++;
    }
  }

  #peekAfterSpace(): string {
    this.#skipSpace();
    return this.#peek();
  }

  #peek(): string {
    return this.#text[this.#offset] ?? this.#unexpectedEnd();
  }

  #unexpectedEnd(): never {
    throw modelError(this.#source === 'stream' ? 'json-truncated' : 'json-unexpected-end');
  }

  #unexpected(where: string): never {
    throw modelError('json-syntax', { character: quoteCharacter(this.#text.codePointAt(this.#offset) ?? 0), where });
  }
}

function isDigit(character: string): boolean {
  return character >= '0' && character <= '9' && character.length === 1;
}

const escapeNames = new Map([
  [0x07, '\\a'],
  [0x08, '\\b'],
  [0x0c, '\\f'],
  [0x0a, '\\n'],
  [0x0d, '\\r'],
  [0x09, '\\t'],
  [0x0b, '\\v'],
  [0x27, "\\'"],
  [0x5c, '\\\\'],
]);

/** Go's scanner works on bytes and quotes the first byte of a character, so `ä` appears as `'Ã'`. */
function quoteCharacter(codePoint: number): string {
  const byte = firstByte(codePoint);
  const name = escapeNames.get(byte);
  if (name !== undefined) return `'${name}'`;
  if (byte < 0x20 || byte === 0x7f) return `'\\x${byte.toString(16).padStart(2, '0')}'`;
  return `'${String.fromCharCode(byte)}'`;
}

function firstByte(codePoint: number): number {
  if (codePoint < 0x80) return codePoint;
  if (codePoint < 0x800) return 0xc0 | (codePoint >> 6);
  return codePoint < 0x10000 ? 0xe0 | (codePoint >> 12) : 0xf0 | (codePoint >> 18);
}

// TypeScript's library does not declare `JSON.rawJSON` (a stage 4 ECMAScript proposal, available since V8 11.4).
const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** Encodes a value as JSON, writing integers beyond 2^53 exactly. Absent fields are omitted. */
export function encodeJson(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch (error) {
    // `JSON.stringify` throws on a bigint. Those are rare, so only this path uses a replacer, which triples the cost.
    if (!(error instanceof TypeError)) throw error;
    return JSON.stringify(value, (_key, nested) => (typeof nested === 'bigint' ? rawJSON(nested.toString()) : nested));
  }
}
