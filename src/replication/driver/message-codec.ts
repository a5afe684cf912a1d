import { Packr } from 'msgpackr';
import { errorFromWire, errorToWire, messageOf, type RucheError } from '../../base/index.ts';
import type { Entry, MemberId, Message, Position } from '../../raft/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { kindNumber, kindOf } from './records.ts';

/** What members say to each other: the core's messages, and proposals on their way to the leader and back. */
export type MemberMessage =
  | Message
  /** `life` tells one run of the sender's process from the next; with the ticket it names the proposal. */
  | { readonly kind: 'propose'; readonly life: number; readonly ticket: number; readonly command: Uint8Array }
  | ({ readonly kind: 'proposed'; readonly life: number; readonly ticket: number } & Position)
  | { readonly kind: 'refused'; readonly life: number; readonly ticket: number; readonly error: RucheError };

export type HeardMessage = MemberMessage & { readonly epoch: number | undefined };

interface Field {
  readonly write?: (value: unknown) => unknown;
  /** Throws where this is no such field. */
  readonly read: (value: unknown) => unknown;
}

interface RecordField extends Required<Field> {
  /** As `read`, into an object that has other fields. */
  readonly readInto: (values: Record<string, unknown>, value: unknown) => unknown;
}

const count: Field = {
  read: (value) => {
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) throw new Error('no count');
    return value;
  },
};
const flag: Field = {
  read: (value) => {
    if (typeof value !== 'boolean') throw new Error('no truth value');
    return value;
  },
};
const bytes: Field = {
  read: (value) => {
    if (!(value instanceof Uint8Array)) throw new Error('no bytes');
    return value;
  },
};
const names: Field = {
  read: (value) => {
    if (!Array.isArray(value) || !value.every((name) => typeof name === 'string')) throw new Error('no names');
    return value;
  },
};

/** As the values of its fields, in their order: names would be most of a heartbeat. */
function record(fields: Readonly<Record<string, Field>>): RecordField {
  const known = Object.entries(fields);
  const readInto: RecordField['readInto'] = (values, value) => {
    if (!Array.isArray(value) || value.length < known.length) throw new Error('fields are missing');
    let at = 0;
    for (const [name, { read }] of known) values[name] = read(value[at++]);
    return values;
  };
  return {
    write: (value) => {
      const values = value as Readonly<Record<string, unknown>>;
      return known.map(([name, { write }]) => (write === undefined ? values[name] : write(values[name])));
    },
    read: (value) => readInto({}, value),
    readInto,
  };
}

const entryKind: Field = {
  write: (kind) => kindNumber(kind as Entry['kind']),
  read: (value) => kindOf(Number(count.read(value))),
};
const entry = record({ index: count, term: count, kind: entryKind, bytes });
const entries: Field = {
  write: (list) => (list as readonly Entry[]).map(entry.write),
  read: (value) => {
    if (!Array.isArray(value)) throw new Error('no entries');
    return value.map(entry.read);
  },
};
const snapshot = record({
  index: count,
  term: count,
  configuration: record({ voters: names, learners: names, outgoingVoters: names }),
});
const error: Field = {
  // A proposal that the leader rejected can always be retried, whatever the reason was.
  write: (value) => ({ ...errorToWire(value as RucheError), retryable: true }),
  read: (value) => {
    const received = errorFromWire(value);
    if (received === undefined) throw new Error('no known error');
    return received;
  },
};

/** The number of a kind is its place here. */
const kinds: ReadonlyArray<readonly [MemberMessage['kind'], RecordField]> = [
  ['pre-vote', record({ term: count, lastIndex: count, lastTerm: count })],
  ['pre-vote-response', record({ term: count, isGranted: flag, removedAt: count })],
  ['vote', record({ term: count, lastIndex: count, lastTerm: count, isTransfer: flag })],
  ['vote-response', record({ term: count, isGranted: flag })],
  [
    'append',
    record({ term: count, previousIndex: count, previousTerm: count, entries, commit: count, wantsAnswer: flag }),
  ],
  ['append-response', record({ term: count, match: count })],
  ['append-rejection', record({ term: count, previousIndex: count, hintIndex: count, hintTerm: count })],
  ['heartbeat', record({ term: count, commit: count, round: count })],
  ['heartbeat-response', record({ term: count, round: count })],
  ['read', record({ term: count, ticket: count })],
  ['read-response', record({ term: count, ticket: count, index: count })],
  ['elect', record({ term: count })],
  ['chunk', record({ term: count, snapshot, number: count, bytes, isLast: flag })],
  ['chunk-response', record({ term: count, index: count, next: count, isGap: flag })],
  ['propose', record({ life: count, ticket: count, command: bytes })],
  ['proposed', record({ life: count, ticket: count, index: count, term: count })],
  ['refused', record({ life: count, ticket: count, error })],
];
const numbers = new Map(kinds.map(([kind], number) => [kind, number]));

// message: | u8 format version | msgpack [ number of the kind, [ its fields ], epoch? ] |     the connection says from whom and to whom
const FORMAT_VERSION = 1;
const packr = new Packr({ useRecords: false, copyBuffers: true });

/** `epoch` is that of the sender's log, where it knows it. */
export function encodeMessage(message: MemberMessage, epoch?: number): Uint8Array {
  const number = numbers.get(message.kind) ?? -1;
  const fields = kinds[number]?.[1].write(message);
  const body = packr.pack(epoch === undefined ? [number, fields] : [number, fields, epoch]);
  // From Node's pool: memory of its own costs a heartbeat more than packing it.
  const encoded = Buffer.allocUnsafe(body.length + 1);
  encoded[0] = FORMAT_VERSION;
  encoded.set(body, 1);
  return encoded;
}

/** Throws `message-version` or `message-malformed`: another version of Ruche, or none. */
export function decodeMessage(encoded: Uint8Array, from: MemberId, to: MemberId): HeardMessage {
  const version = encoded[0];
  if (version !== FORMAT_VERSION) throw rpcError('message-version', { version: version ?? 0, known: FORMAT_VERSION });
  try {
    const [number, fields, told]: unknown[] = packr.unpack(encoded.subarray(1));
    const [kind, codec] = kinds[Number(count.read(number))] ?? [];
    if (codec === undefined) throw new Error(`no known kind: ${String(number)}`);
    const epoch = told === undefined ? undefined : count.read(told);
    // The fields of the kind were read one by one.
    return codec.readInto({ kind, from, to, epoch }, fields) as HeardMessage;
  } catch (cause) {
    throw rpcError('message-malformed', { at: 'message of a manager', problem: messageOf(cause), cause });
  }
}
