import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { volumeFileSamples } from '../../../test/support/volume-files.ts';
import { isRefusedFile } from '../errors.ts';

async function fileWith(text: string): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-formats-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = join(directory, 'stored.json');
  await writeFile(file, text);
  return file;
}

describe.each(volumeFileSamples)('the format $name', ({ format, value }) => {
  test('reads a file without a version, and adds only the version when it writes', async () => {
    const file = await fileWith(JSON.stringify(value));
    expect(await format.read(file)).toEqual(value);
    await format.write(file, value);
    // The previous release parses the file, and ignores the fields that it does not know.
    expect(JSON.parse(await readFile(file, 'utf8'))).toEqual({ ...value, version: 1 });
    expect(await format.read(file)).toEqual(value);
  });

  test('keeps a field that it does not know', () => {
    const extended = { ...value, addedLater: 1 };
    expect(format.decode(format.encode(extended), 'file')).toEqual(extended);
  });

  test.each([
    ['newer', JSON.stringify({ version: 2, unknown: true }), 'has format version 2'],
    ['empty', '', 'is damaged'],
    ['cut off', JSON.stringify(value).slice(0, -9), 'is damaged'],
    ['zeroed', '\0'.repeat(64), 'is damaged'],
    ['null', 'null', 'is damaged'],
    ['incomplete', '{}', 'is missing'],
    ['misnumbered', JSON.stringify({ ...value, version: '1' }), 'version must be a positive integer'],
  ])('refuses a file that is %s, and neither replaces nor removes it', async (_what, text, reason) => {
    const file = await fileWith(text);
    for (const use of [() => format.read(file), () => format.write(file, value), () => format.remove(file)])
      await expect(use()).rejects.toThrow(new RegExp(`^${file} [ -~]*${reason}[ -~]*$`));
    expect(await readFile(file, 'utf8')).toBe(text);
  });

  test('refuses a value of another type in any field', async () => {
    const typeOf = (each: unknown) => (Array.isArray(each) || each === null ? String(each === null) : typeof each);
    const property = fc.property(fc.constantFrom(...Object.entries(value)), fc.jsonValue(), ([field, own], other) => {
      fc.pre(typeOf(own) !== typeOf(other));
      const decode = () => format.decode(JSON.stringify({ ...value, [field]: other }), 'file');
      expect(decode).toThrow(expect.toSatisfy(isRefusedFile));
    });
    await fc.assert(property, { seed: 160 });
  });
});
