import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeText } from './text.ts';

const line = fc.string({ unit: 'grapheme' }).filter((text) => !/[\0\n\ufeff]/.test(text));
const lines = fc.array(line, { minLength: 1 });

test('returns the same text with and without a byte order mark', async () => {
  await fc.assert(
    fc.property(lines, fc.constantFrom('', '\ufeff'), (lines, mark) => {
      const text = lines.join('\n');
      expect(decodeText(Buffer.from(mark + text), 'the file')).toBe(text);
    }),
  );
});

test('names the file and the first line with a character of a Windows code page', async () => {
  await fc.assert(
    fc.property(lines, lines, (before, after) => {
      const parts = [`${before.join('\n')}\n`, Buffer.from('# R\xe9glages', 'latin1'), `\n${after.join('\n')}`];
      const bytes = Buffer.concat(parts.map((part) => Buffer.from(part)));
      expect(() => decodeText(bytes, 'the file .env')).toThrow(
        `line ${before.length + 1} of the file .env is not UTF-8`,
      );
    }),
  );
});

test.each([
  ['with a byte order mark', Buffer.from('\ufeffsecret\r\n', 'utf16le')],
  ['without one', Buffer.from('secret\r\n', 'utf16le')],
  ['in big-endian order', Buffer.from('secret\r\n', 'utf16le').swap16()],
])('rejects UTF-16 %s', (_name, bytes) => {
  expect(() => decodeText(bytes, 'the file')).toThrow(/^line 1 .* UTF-16/);
});
