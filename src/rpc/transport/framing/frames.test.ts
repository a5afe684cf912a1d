import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { agentError } from '../../../agent/index.ts';
import { isRetryable, RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { decodeRefusal, encodeRefusal } from '../../protocol/error-codec.ts';
import { FrameReader, FrameWriter, HEAD_BYTES, MAX_BODY_BYTES } from './frames.ts';
import { decodeHello, encodeHello, type Hello, versionConflict } from './hello.ts';

interface Frame {
  readonly kind: number;
  readonly flags: number;
  readonly stream: number;
  readonly body: string;
}

function written(frames: readonly Frame[]): Buffer {
  const pieces: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => pieces.push(bytes));
  for (const { kind, flags, stream, body } of frames) {
    writer.head(kind, flags, stream, body.length / 2);
    writer.bytes(Buffer.from(body, 'hex'));
  }
  writer.flush();
  return Buffer.concat(pieces);
}

function read(pieces: readonly Buffer[]): Frame[] {
  const frames: Frame[] = [];
  const reader = new FrameReader((kind, flags, stream, body) => {
    frames.push({ kind, flags, stream, body: body.toString('hex') });
  });
  for (const piece of pieces) reader.push(piece);
  return frames;
}

const frame = fc.record({
  kind: fc.nat(255),
  flags: fc.nat(255),
  stream: fc.nat(0xffffffff),
  body: fc.uint8Array({ maxLength: 60 }).map((bytes) => Buffer.from(bytes).toString('hex')),
});

describe('frames', () => {
  test('come out whole and in order, wherever they were torn', () => {
    fc.assert(
      fc.property(fc.array(frame, { maxLength: 8 }), fc.array(fc.nat(), { maxLength: 40 }), (frames, cuts) => {
        const all = written(frames);
        const places = [...new Set(cuts.map((cut) => cut % (all.length + 1)))].sort((one, other) => one - other);
        const pieces = [0, ...places].map((from, at) => all.subarray(from, places[at] ?? all.length));
        expect(read(pieces)).toEqual(frames);
      }),
      { numRuns: 500 },
    );
  });

  test('of the largest size pass, in tiny pieces too, and one byte more is refused by its head', () => {
    const largest = written([{ kind: 2, flags: 0, stream: 1, body: '07'.repeat(MAX_BODY_BYTES) }]);
    const pieces = Array.from({ length: Math.ceil(largest.length / 7) }, (_, at) =>
      largest.subarray(at * 7, at * 7 + 7),
    );
    expect(read(pieces)[0]?.body.length).toBe(2 * MAX_BODY_BYTES);
    const head = Buffer.from(largest.subarray(0, HEAD_BYTES));
    head.writeUInt32BE(MAX_BODY_BYTES + 7);
    expect(() => read([head])).toThrow('a frame of');
  });

  test('random bytes are refused or wait for more, and hold one frame at most', () => {
    fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 80 }), { maxLength: 10 }), (pieces) => {
        try {
          read(pieces.map((piece) => Buffer.from(piece)));
        } catch (error) {
          expect(error).toMatchObject({ code: 'frame-refused' });
        }
      }),
      { numRuns: 1000 },
    );
  });
});

describe('the first frame', () => {
  const hello: Hello = {
    lane: 'bulk',
    protocol: { newest: 3, oldest: 2 },
    featureLevel: { newest: 7, oldest: 6 },
    time: Date.UTC(2026, 0, 2),
    instance: '0123456789abcdef',
  };

  test('comes back as it was, also with what a later version adds', () => {
    expect(decodeHello(Buffer.from(encodeHello(hello)))).toEqual(hello);
    expect(decodeHello(Buffer.concat([encodeHello(hello), Buffer.from('more')]))).toEqual(hello);
  });

  test('of another program is refused', () => {
    expect(() => decodeHello(Buffer.from('GET / HTTP/1.1\r\nHost: example\r\n\r\n'))).toThrow('wrong first bytes');
    for (const time of [Number.NaN, 1e300])
      expect(() => decodeHello(Buffer.from(encodeHello({ ...hello, time })))).toThrow('a time that is none');
    expect(() => decodeHello(Buffer.from('ruche'))).toThrow('wrong first bytes');
  });

  test.each([
    [{ newest: 2, oldest: 1 }, { newest: 3, oldest: 2 }, undefined],
    [{ newest: 1, oldest: 1 }, { newest: 1, oldest: 1 }, undefined],
    [{ newest: 2, oldest: 1 }, { newest: 4, oldest: 3 }, 'upgrade this one'],
    [{ newest: 4, oldest: 3 }, { newest: 2, oldest: 1 }, 'upgrade the other'],
  ])('%j and %j', (own, other, problem) => {
    const conflict = versionConflict({ ...hello, protocol: own }, { ...hello, protocol: other });
    if (problem === undefined) expect(conflict).toBeUndefined();
    else expect(conflict?.message).toContain(problem);
  });
});

describe('errors', () => {
  test('arrive as they were, without what only their own log may have', () => {
    const cause = new Error('secret');
    const got = decodeRefusal(encodeRefusal(agentError('session-lost', { reason: 'gone', cause })));
    expect(got).toSatisfy(isRetryable);
    expect(got.message).toBe('the session with the manager ended: gone');
    expect(got.cause).toBeUndefined();
  });

  test('of a newer version keep their text', () => {
    const newer = encodeRefusal(embeddedError('container-unknown', { name: 'web' }));
    const bytes = Buffer.from(
      Buffer.from(newer).toString('latin1').replace('container-unknown', 'container-unheard'),
      'latin1',
    );
    expect(decodeRefusal(bytes)).toMatchObject({ code: 'container-unheard', message: 'No such container: web' });
  });

  test('are errors whatever the bytes are', () => {
    const whole = encodeRefusal(embeddedError('container-ambiguous', { name: 'web' }));
    fc.assert(
      fc.property(fc.nat(whole.length - 1), fc.nat(255), fc.uint8Array(), (at, value, random) => {
        const bytes = Uint8Array.from(whole);
        bytes[at] = value;
        expect(decodeRefusal(bytes)).toBeInstanceOf(RucheError);
        expect(decodeRefusal(random)).toBeInstanceOf(RucheError);
      }),
      { numRuns: 500 },
    );
  });
});
