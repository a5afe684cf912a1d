import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LineJoiner, toOutputFrames } from './join.ts';
import { LineSplitter, parseLogLine } from './line.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const text = (data: Uint8Array | undefined): string => new TextDecoder().decode(data);
const AT = '2026-01-02T03:04:05.678901234+00:00';

test('parses the stream, the nanosecond timestamp and the content with its spaces', () => {
  const line = parseLogLine(bytes(`${AT} stderr F  a  b `));
  expect(line).toMatchObject({ stream: 'stderr', isPartial: false, at: '2026-01-02T03:04:05.678901234Z' });
  expect(text(line?.bytes)).toBe(' a  b ');
  expect(text(parseLogLine(bytes(`${AT} stdout P `))?.bytes)).toBe('');
});

test.each([
  ['2026-01-02T03:04:10.000000000+00:00', '2026-01-02T03:04:10Z'],
  ['2026-01-02T03:04:10.010200000+00:00', '2026-01-02T03:04:10.0102Z'],
  ['2026-01-02T03:04:10.010200000+02:00', '2026-01-02T01:04:10.0102Z'],
])('normalizes the time %s to %s', (time, at) => {
  expect(parseLogLine(bytes(`${time} stdout F x`))?.at).toBe(at);
});

test.each(['', 'x', `${AT} stdout F`, `${AT} stdin F x`, `${AT} stdout Q x`, 'never stdout F x'])(
  'rejects the malformed line %j',
  (line) => {
    expect(parseLogLine(bytes(line))).toBeUndefined();
  },
);

test('joins partial lines per stream into one record with the first timestamp', () => {
  const joiner = new LineJoiner();
  const lines = new LineSplitter().push(
    bytes(
      `${AT} stdout P one \n${AT} stderr F err\n2026-01-02T03:04:06.5+00:00 stdout P two \n2026-01-02T03:04:07+00:00 stdout F three\n${AT} stdout P rest\n`,
    ),
  );
  const records = lines.flatMap((line) => joiner.push(line) ?? []).concat(joiner.flush());
  expect(records.map((record) => [record.stream, record.at, text(record.bytes)])).toEqual([
    ['stderr', '2026-01-02T03:04:05.678901234Z', 'err\n'],
    ['stdout', '2026-01-02T03:04:05.678901234Z', 'one two three\n'],
    ['stdout', '2026-01-02T03:04:05.678901234Z', 'rest'],
  ]);
  expect(toOutputFrames(lines).map((frame) => text(frame.bytes))).toEqual(['one ', 'err\n', 'two three\nrest']);
});

test('yields the same lines regardless of chunk boundaries', async () => {
  const content = bytes(Array.from({ length: 20 }, (_, i) => `${AT} stdout F line ${i}\n`).join(''));
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: content.length }), { maxLength: 10 }), (cuts) => {
      const splitter = new LineSplitter();
      const at = [0, ...cuts.toSorted((a, b) => a - b), content.length];
      const lines = at.slice(1).flatMap((end, i) => splitter.push(content.subarray(at[i] ?? 0, end)));
      expect(lines.map((line) => text(line.bytes))).toEqual(Array.from({ length: 20 }, (_, i) => `line ${i}`));
    }),
  );
});

test('reads the line after the NUL bytes that a power failure has left', () => {
  const file = `${AT} stdout F before\n${'\0'.repeat(3000)}${AT} stdout F after\0\n\0\n`;
  expect(new LineSplitter().push(bytes(file)).map((line) => text(line.bytes))).toEqual(['before', 'after\0']);
});
