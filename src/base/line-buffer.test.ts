import { expect, test } from 'vitest';
import { LineBuffer } from './line-buffer.ts';

test('returns the same lines wherever the text is split', () => {
  const text = 'one\n\nthree\nfour';
  for (let at = 0; at <= text.length; at++) {
    const buffer = new LineBuffer();
    expect([...buffer.push(text.slice(0, at)), ...buffer.push(text.slice(at))]).toEqual(['one', '', 'three']);
    expect(buffer.partial).toBe('four');
  }
});

test('limits a line that does not end', () => {
  const buffer = new LineBuffer(3);
  buffer.push('abcdef');
  buffer.push('ghi');
  expect(buffer.push('\nnext\n')).toEqual(['abc', 'next']);
});
