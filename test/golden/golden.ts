import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const DIRECTORY = join(import.meta.dirname, 'data');

const HINT =
  'An on-disk or wire format changed. If the change is deliberate, regenerate the golden files with ' +
  '`UPDATE_GOLDEN=1 npx vitest run test/golden`. Released formats must stay readable: see docs/checklists/new-feature-level.md.';

/** The files or messages of one format, by name. */
export type Parts = Readonly<Record<string, Uint8Array>>;

export interface Format {
  readonly encode: () => Parts | Promise<Parts>;
  readonly decode: (parts: Readonly<Record<string, Buffer>>) => unknown;
  /** What `decode` must return for the golden bytes. */
  readonly expected: unknown;
  /** Matches bytes that differ on every run, such as ciphertext with a random nonce. Only the decoding test covers them. */
  readonly randomized?: RegExp;
}

/** Declares two tests: encoding produces the bytes in `data/<name>.txt`, and those bytes decode to the expected value. */
export function goldenFormat(name: string, { encode, decode, expected, randomized }: Format): void {
  const file = `${name}.txt`;
  const comparable = (parts: Parts) =>
    print(
      mapValues(parts, (bytes) => (randomized ? Buffer.from(latin1(bytes).replace(randomized, ''), 'latin1') : bytes)),
    );

  test(`${name}: encodes to the golden bytes`, async () => {
    const parts = await encode();
    update(file, print(parts));
    expect(comparable(parts), HINT).toBe(comparable(parse(read(file))));
  });

  test(`${name}: decodes the golden bytes`, async () => {
    const decoding = (async () => withPlainBytes(await decode(parse(read(file)))))();
    expect(await decoding.catch((error: unknown) => error), HINT).toEqual(withPlainBytes(expected));
  });
}

/** Declares a test that compares a value with `data/<name>.json`. */
export function goldenJson(name: string, describe: () => unknown): void {
  test(`${name}: matches the golden file`, () => {
    const text = `${JSON.stringify(describe(), null, 2)}\n`;
    update(`${name}.json`, text);
    expect(text, HINT).toBe(read(`${name}.json`));
  });
}

/** Compares the output of a command with `data/<name>.txt`. */
export function expectGoldenText(name: string, text: string): void {
  update(`${name}.txt`, text);
  expect(text, 'If the change is deliberate, run `UPDATE_GOLDEN=1 npx vitest run test/golden`.').toBe(
    read(`${name}.txt`),
  );
}

export function mapValues<A, B>(
  record: Readonly<Record<string, A>>,
  map: (value: A, key: string) => B,
): Record<string, B> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}

function update(file: string, text: string): void {
  if (process.env.UPDATE_GOLDEN !== '1') return;
  mkdirSync(DIRECTORY, { recursive: true });
  writeFileSync(join(DIRECTORY, file), text);
}

function read(file: string): string {
  try {
    return readFileSync(join(DIRECTORY, file), 'utf8');
  } catch (cause) {
    throw new Error(`Cannot read the golden file ${file}. ${HINT}`, { cause });
  }
}

const latin1 = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1');

/** Prints each part as a `# name` line followed by its percent-encoded bytes, so that field names are legible in a diff. */
function print(parts: Parts): string {
  const percent = (character: string) => `%${Buffer.from(character, 'latin1').toString('hex')}`;
  const lines = (bytes: Uint8Array) =>
    latin1(bytes)
      .replace(/[^!-~]|[%#]/g, percent)
      .match(/.{1,120}/g) ?? [];
  return Object.entries(parts)
    .map(([name, bytes]) => `${[`# ${name}`, ...lines(bytes)].join('\n')}\n`)
    .join('');
}

function parse(text: string): Record<string, Buffer> {
  const parts: Record<string, Buffer> = {};
  for (const section of text.split('# ').slice(1)) {
    const [name = '', ...lines] = section.split('\n');
    const raw = lines.join('').replace(/%(..)/g, (_match, hex: string) => Buffer.from(hex, 'hex').toString('latin1'));
    parts[name] = Buffer.from(raw, 'latin1');
  }
  return parts;
}

/** Decoders may return a `Buffer` for a `Uint8Array`, which `toEqual` treats as a difference. `structuredClone` converts it. */
const withPlainBytes = (value: unknown) => structuredClone(value);
