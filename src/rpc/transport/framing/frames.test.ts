import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { agentError } from '../../../agent/index.ts';
import { isRetryable, RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { decodeError, encodeError } from '../../protocol/error-codec.ts';
import { FrameReader, FrameWriter, HEADER_BYTES, MAX_BODY_BYTES } from './frames.ts';
import { decodeHello, encodeHello, type Hello, versionConflict } from './hello.ts';

interface Frame {
  readonly kind: number;
  readonly flags: number;
  readonly stream: number;
  readonly body: string;
}

function encode(frames: readonly Frame[]): Buffer {
  const chunks: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => chunks.push(bytes));
  for (const { kind, flags, stream, body } of frames) {
    writer.header(kind, flags, stream, body.length / 2);
    writer.bytes(Buffer.from(body, 'hex'));
  }
  writer.flush();
  return Buffer.concat(chunks);
}

function read(chunks: readonly Buffer[]): Frame[] {
  const frames: Frame[] = [];
  const reader = new FrameReader((kind, flags, stream, body) => {
    frames.push({ kind, flags, stream, body: body.toString('hex') });
  });
  for (const chunk of chunks) reader.push(chunk);
  return frames;
}

const frame = fc.record({
  kind: fc.nat(255),
  flags: fc.nat(255),
  stream: fc.nat(0xffffffff),
  body: fc.uint8Array({ maxLength: 60 }).map((bytes) => Buffer.from(bytes).toString('hex')),
});

describe('frames', () => {
  test('stay intact while the writer enlarges and replaces its slab', async () => {
    const sizes = fc.array(fc.oneof(fc.nat(300), fc.nat(MAX_BODY_BYTES)), { maxLength: 8 });
    await fc.assert(
      fc.property(sizes, (bodySizes) => {
        const frames = bodySizes.map((size, at) => ({ kind: 2, flags: 0, stream: at, body: `a${at}`.repeat(size) }));
        expect(read([encode(frames)])).toEqual(frames);
      }),
    );
  });

  test('are decoded intact and in order, however the bytes are split', async () => {
    await fc.assert(
      fc.property(fc.array(frame, { maxLength: 8 }), fc.array(fc.nat(), { maxLength: 40 }), (frames, cuts) => {
        const all = encode(frames);
        const offsets = [...new Set(cuts.map((cut) => cut % (all.length + 1)))].sort((one, other) => one - other);
        const chunks = [0, ...offsets].map((from, at) => all.subarray(from, offsets[at] ?? all.length));
        expect(read(chunks)).toEqual(frames);
      }),
      { numRuns: 500 },
    );
  });

  test('of the maximum size are accepted in tiny chunks, and a larger one is rejected by its header', () => {
    const largest = encode([{ kind: 2, flags: 0, stream: 1, body: '07'.repeat(MAX_BODY_BYTES) }]);
    const chunks = Array.from({ length: Math.ceil(largest.length / 7) }, (_, at) =>
      largest.subarray(at * 7, at * 7 + 7),
    );
    expect(read(chunks)[0]?.body.length).toBe(2 * MAX_BODY_BYTES);
    const header = Buffer.from(largest.subarray(0, HEADER_BYTES));
    header.writeUInt32BE(MAX_BODY_BYTES + 7);
    expect(() => read([header])).toThrow('invalid frame length');
  });

  test('made of random bytes fail only with a protocol violation', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 80 }), { maxLength: 10 }), (chunks) => {
        try {
          read(chunks.map((chunk) => Buffer.from(chunk)));
        } catch (error) {
          expect(error).toMatchObject({ code: 'protocol-violation' });
        }
      }),
      { numRuns: 1000 },
    );
  });
});

describe('the hello frame', () => {
  const hello: Hello = {
    channel: 'bulk',
    protocol: { newest: 3, oldest: 2 },
    featureLevel: { newest: 7, oldest: 6 },
    time: Date.UTC(2026, 0, 2),
    instance: '0123456789abcdef',
  };

  test('round-trips and ignores fields that a later version appends', () => {
    expect(decodeHello(Buffer.from(encodeHello(hello)))).toEqual(hello);
    expect(decodeHello(Buffer.concat([encodeHello(hello), Buffer.from('more')]))).toEqual(hello);
  });

  test('is rejected if it comes from another protocol', () => {
    expect(() => decodeHello(Buffer.from('GET / HTTP/1.1\r\nHost: example\r\n\r\n'))).toThrow('invalid hello frame');
    for (const time of [Number.NaN, 1e300])
      expect(() => decodeHello(Buffer.from(encodeHello({ ...hello, time })))).toThrow('invalid time in hello frame');
    expect(() => decodeHello(Buffer.from('ruche'))).toThrow('invalid hello frame');
  });

  test.each([
    [{ newest: 2, oldest: 1 }, { newest: 3, oldest: 2 }, undefined],
    [{ newest: 1, oldest: 1 }, { newest: 1, oldest: 1 }, undefined],
    [{ newest: 2, oldest: 1 }, { newest: 4, oldest: 3 }, 'upgrade this daemon'],
    [{ newest: 4, oldest: 3 }, { newest: 2, oldest: 1 }, 'upgrade the other daemon'],
  ])('checks the compatibility of versions %j and %j', (local, other, problem) => {
    const conflict = versionConflict({ ...hello, protocol: local }, { ...hello, protocol: other });
    if (problem === undefined) expect(conflict).toBeUndefined();
    else expect(conflict?.message).toContain(problem);
  });
});

describe('errors', () => {
  test('round-trip without their cause', () => {
    const cause = new Error('secret');
    const decoded = decodeError(encodeError(agentError('session-lost', { reason: 'gone', cause })));
    expect(decoded).toSatisfy(isRetryable);
    expect(decoded.message).toBe('the session with the manager ended: gone');
    expect(decoded.cause).toBeUndefined();
  });

  test('with an unknown code keep their message', () => {
    const newer = encodeError(embeddedError('container-unknown', { name: 'web' }));
    const bytes = Buffer.from(
      Buffer.from(newer).toString('latin1').replace('container-unknown', 'container-unheard'),
      'latin1',
    );
    expect(decodeError(bytes)).toMatchObject({ code: 'container-unheard', message: 'No such container: web' });
  });

  test('decode to an error for any input', async () => {
    const encoded = encodeError(embeddedError('container-ambiguous', { name: 'web' }));
    await fc.assert(
      fc.property(fc.nat(encoded.length - 1), fc.nat(255), fc.uint8Array(), (at, value, random) => {
        const bytes = Uint8Array.from(encoded);
        bytes[at] = value;
        expect(decodeError(bytes)).toBeInstanceOf(RucheError);
        expect(decodeError(random)).toBeInstanceOf(RucheError);
      }),
      { numRuns: 500 },
    );
  });
});
