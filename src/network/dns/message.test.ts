import { decode, encode, type Packet } from 'dns-packet';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { codes, labelsOf, readQuery, types, wireName, writeAnswer, writeRefusal } from './message.ts';

const query = (name: string, more: Partial<Packet> = {}) =>
  encode({ type: 'query', id: 9, questions: [{ type: 'A', name }], ...more });

const small = { mostBytes: 512, turn: 0 };

test('a question is read as others write it', () => {
  const label = fc.stringMatching(/^[A-Za-z0-9_-]{1,20}$/);
  fc.assert(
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
        const read = readQuery(message);
        expect(read).toMatchObject({
          name: wireName(name),
          type: types.A,
          isInternet: true,
          isExtended: size !== null,
        });
        expect(read?.mostBytes).toBe(size === null ? 512 : Math.min(1232, Math.max(512, size)));
        expect(labelsOf(wireName(name))).toEqual(labels.map((one) => one.toLowerCase()));
      },
    ),
  );
});

test('whatever comes is read, refused or left alone, and no answer makes another', () => {
  const bytes = fc.uint8Array({ maxLength: 300 });
  const broken = fc
    .tuple(fc.constant(query('tasks.web.example')), fc.nat(40), bytes)
    .map(([good, at, rest]) => Buffer.concat([good.subarray(0, at), rest]));
  fc.assert(
    fc.property(fc.oneof(bytes.map(Buffer.from), broken), (message) => {
      const read = readQuery(message);
      const answer =
        read === undefined
          ? writeRefusal(message)
          : writeAnswer(message, read, { code: codes.fine, records: [] }, small);
      if (answer === undefined) return;
      expect(answer.length).toBeLessThanOrEqual(Math.max(message.length, 12) + 11);
      expect(readQuery(answer)).toBeUndefined();
      expect(writeRefusal(answer)).toBeUndefined();
    }),
    { numRuns: 2_000 },
  );
});

test('names that lead elsewhere, into themselves or beyond the end are refused', () => {
  const header = query('a').subarray(0, 12);
  const endings = [[0xc0, 12], [0xc0, 0], [0x40, 1], [63], [1, 97], [0], []];
  for (const name of endings) {
    const message = Buffer.concat([header, Buffer.from(name), Buffer.alloc(name.length < 2 ? 3 : 0, 1)]);
    expect([name, readQuery(message)]).toEqual([name, undefined]);
    expect(decode(writeRefusal(message) ?? Buffer.alloc(0))).toMatchObject({ id: 9, rcode: 'FORMERR' });
  }
  const long = Buffer.concat([
    header,
    ...Array.from({ length: 5 }, () => Buffer.from([60, ...Buffer.alloc(60, 97)])),
    Buffer.from([0, 0, 1, 0, 1]),
  ]);
  expect(readQuery(long)).toBeUndefined();
  const update = query('a', { flags: 5 << 11 });
  expect(decode(writeRefusal(update) ?? Buffer.alloc(0))).toMatchObject({ rcode: 'NOTIMP', opcode: 'UPDATE' });
});

test('of what does not fit a datagram as much is there as fits, and the client is told', () => {
  const message = query('web');
  const read = readQuery(message);
  if (read === undefined) throw new Error('not read');
  const records = Array.from({ length: 60 }, (_, at) => ({ type: types.A, data: Uint8Array.of(10, 0, 1, at) }));
  const whole = decode(writeAnswer(message, read, { code: codes.fine, records }, { mostBytes: 0xffff, turn: 0 }));
  expect([whole.answers?.length, whole.flag_tc]).toEqual([60, false]);
  const part = writeAnswer(message, read, { code: codes.fine, records }, { ...small, turn: 62 });
  expect(part.length).toBeLessThanOrEqual(512);
  expect(decode(part)).toMatchObject({ flag_tc: true, flag_aa: true, flag_ra: true });
  // Others first each time, as clients take the first.
  expect(decode(part).answers?.map((one) => ('data' in one ? one.data : ''))).toEqual(
    Array.from({ length: 30 }, (_, at) => `10.0.1.${at + 2}`),
  );
});
