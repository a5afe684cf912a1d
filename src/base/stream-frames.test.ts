import { expect, test } from 'vitest';
import { FrameParser } from './stream-frames.ts';

const stream = Uint8Array.of(
  ...[1, 0, 0, 0, 0, 0, 0, 2, 7, 8],
  ...[2, 0, 0, 0, 0, 0, 0, 0],
  ...[3, 0, 0, 0, 0, 0, 0, 1, 9],
);

test('finds the same frames wherever a chunk ends', () => {
  for (let cut = 0; cut <= stream.length; cut++) {
    const parser = new FrameParser();
    const first = [...parser.push(stream.subarray(0, cut))];
    expect(parser.isAtBoundary).toBe([0, 10, 18, 27].includes(cut));
    expect([...first, ...parser.push(stream.subarray(cut))]).toEqual([
      { stream: 1, payload: Uint8Array.of(7, 8) },
      { stream: 2, payload: Uint8Array.of() },
      { stream: 3, payload: Uint8Array.of(9) },
    ]);
    expect(parser.isAtBoundary).toBe(true);
  }
});

test('checks a header before its payload arrives', () => {
  const parser = new FrameParser(({ length }) => {
    throw new RangeError(`${length} bytes`);
  });
  expect(() => [...parser.push(Uint8Array.of(1, 0, 0, 0, 255, 255, 255, 255))]).toThrow('4294967295 bytes');
});

test('finds the same frames in chunks of any size', () => {
  const expected = [...new FrameParser().push(stream)];
  for (let size = 1; size < stream.length; size++) {
    const parser = new FrameParser();
    const frames = [];
    for (let at = 0; at < stream.length; at += size) frames.push(...parser.push(stream.subarray(at, at + size)));
    expect(frames).toEqual(expected);
    expect(parser.isAtBoundary).toBe(true);
  }
});

test('keeps no reference to the later chunks of an incomplete frame', () => {
  const parser = new FrameParser();
  const frames = [...parser.push(Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 100))];
  const payload = Uint8Array.from({ length: 100 }, (_, index) => index);
  const reused = new Uint8Array(1);
  for (const byte of payload) frames.push(...parser.push(reused.fill(byte)));
  expect(frames).toEqual([{ stream: 1, payload }]);
});
