import { decode, encode, type Packet } from 'dns-packet';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { codes, labelsOf, readQuery, types, wireName, writeErrorResponse, writeResponse } from './message.ts';

const query = (name: string, overrides: Partial<Packet> = {}) =>
  encode({ type: 'query', id: 9, questions: [{ type: 'A', name }], ...overrides });

const small = { maxBytes: 512, rotation: 0 };

test('parses queries that another DNS library encodes', async () => {
  const label = fc.stringMatching(/^[A-Za-z0-9_-]{1,20}$/);
  await fc.assert(
    fc.property(
      fc.array(label, { minLength: 1, maxLength: 8 }),
      fc.option(fc.integer({ min: 1, max: 0xffff })),
      (labels, size) => {
        const name = labels.join('.');
        const additionals: Packet['additionals'] =
          size === null
            ? []
            : [
                {
                  type: 'OPT',
                  name: '.',
                  udpPayloadSize: size,
                  extendedRcode: 0,
                  ednsVersion: 0,
                  flags: 0,
                  flag_do: false,
                  options: [],
                },
              ];
        const message = query(name, { additionals });
        const parsed = readQuery(message);
        expect(parsed).toMatchObject({
          name: wireName(name),
          type: types.A,
          isInternet: true,
          hasEdns: size !== null,
        });
        expect(parsed?.maxBytes).toBe(size === null ? 512 : Math.min(1232, Math.max(512, size)));
        expect(labelsOf(wireName(name))).toEqual(labels.map((one) => one.toLowerCase()));
      },
    ),
  );
});

test('handles arbitrary input and never responds to a response', async () => {
  const bytes = fc.uint8Array({ maxLength: 300 });
  const broken = fc
    .tuple(fc.constant(query('tasks.web.example')), fc.nat(40), bytes)
    .map(([good, index, rest]) => Buffer.concat([good.subarray(0, index), rest]));
  await fc.assert(
    fc.property(fc.oneof(bytes.map(Buffer.from), broken), (message) => {
      const parsed = readQuery(message);
      const answer =
        parsed === undefined
          ? writeErrorResponse(message)
          : writeResponse(message, parsed, { code: codes.noError, records: [] }, small);
      if (answer === undefined) return;
      expect(answer.length).toBeLessThanOrEqual(Math.max(message.length, 12) + 11);
      expect(readQuery(answer)).toBeUndefined();
      expect(writeErrorResponse(answer)).toBeUndefined();
    }),
    { numRuns: 2_000 },
  );
});

test('rejects compressed, looping and truncated names', () => {
  const header = query('a').subarray(0, 12);
  const endings = [[0xc0, 12], [0xc0, 0], [0x40, 1], [63], [1, 97], [0], []];
  for (const name of endings) {
    const message = Buffer.concat([header, Buffer.from(name), Buffer.alloc(name.length < 2 ? 3 : 0, 1)]);
    expect([name, readQuery(message)]).toEqual([name, undefined]);
    expect(decode(writeErrorResponse(message) ?? Buffer.alloc(0))).toMatchObject({ id: 9, rcode: 'FORMERR' });
  }
  const long = Buffer.concat([
    header,
    ...Array.from({ length: 5 }, () => Buffer.from([60, ...Buffer.alloc(60, 97)])),
    Buffer.from([0, 0, 1, 0, 1]),
  ]);
  expect(readQuery(long)).toBeUndefined();
  const update = query('a', { flags: 5 << 11 });
  expect(decode(writeErrorResponse(update) ?? Buffer.alloc(0))).toMatchObject({ rcode: 'NOTIMP', opcode: 'UPDATE' });
});

test('truncates a response that does not fit in a datagram and sets the TC flag', () => {
  const message = query('web');
  const parsed = readQuery(message);
  if (parsed === undefined) throw new Error('failed to parse the query');
  const records = Array.from({ length: 60 }, (_, index) => ({ type: types.A, data: Uint8Array.of(10, 0, 1, index) }));
  const full = decode(
    writeResponse(message, parsed, { code: codes.noError, records }, { maxBytes: 0xffff, rotation: 0 }),
  );
  expect([full.answers?.length, full.flag_tc]).toEqual([60, false]);
  const truncated = writeResponse(message, parsed, { code: codes.noError, records }, { ...small, rotation: 62 });
  expect(truncated.length).toBeLessThanOrEqual(512);
  expect(decode(truncated)).toMatchObject({ flag_tc: true, flag_aa: true, flag_ra: true });
  // The records are rotated, because clients use the first one.
  expect(decode(truncated).answers?.map((one) => ('data' in one ? one.data : ''))).toEqual(
    Array.from({ length: 30 }, (_, index) => `10.0.1.${index + 2}`),
  );
});

test('keeps no shared slab alive with a response', () => {
  const message = query('web');
  const parsed = readQuery(message) ?? expect.unreachable();
  const response = writeResponse(message, parsed, { code: codes.noError, records: [] }, small);
  expect(response.buffer.byteLength).toBe(response.length);
});
