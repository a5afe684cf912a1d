import { Packr } from 'msgpackr';
import { errorFromWire, errorToWire, messageOf, type RucheError } from '../../base/index.ts';
import type { Entry, MemberId, Message, Position } from '../../raft/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { kindFromNumber, kindNumber } from './records.ts';

/** A message between members: a Raft message, or a forwarded proposal or its response. */
export type MemberMessage =
  | Message
  /** `incarnation` identifies one run of the sender's process. With the request ID, it identifies the proposal. */
  | { readonly kind: 'propose'; readonly incarnation: number; readonly requestId: number; readonly command: Uint8Array }
  | ({ readonly kind: 'proposed'; readonly incarnation: number; readonly requestId: number } & Position)
  | { readonly kind: 'rejected'; readonly incarnation: number; readonly requestId: number; readonly error: RucheError };

export type ReceivedMessage = MemberMessage & { readonly epoch: number | undefined };

interface Field {
  readonly write?: (value: unknown) => unknown;
  /** Validates and decodes a value. Throws if it has the wrong type. */
  readonly read: (value: unknown) => unknown;
}

interface RecordField extends Required<Field> {
  /** Like `read`, but adds the fields to an existing object. */
  readonly readInto: (values: Record<string, unknown>, value: unknown) => unknown;
}

const count: Field = {
  read: (value) => {
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
      throw new Error('expected a non-negative integer');
    return value;
  },
};
const flag: Field = {
  read: (value) => {
    if (typeof value !== 'boolean') throw new Error('expected a boolean');
    return value;
  },
};
const bytes: Field = {
  read: (value) => {
    if (!(value instanceof Uint8Array)) throw new Error('expected bytes');
    return value;
  },
};
const strings: Field = {
  read: (value) => {
    if (!Array.isArray(value) || !value.every((name) => typeof name === 'string'))
      throw new Error('expected a list of strings');
    return value;
  },
};

/** Encodes an object as an array of its field values, because field names would make up most of a heartbeat. */
function record(fields: Readonly<Record<string, Field>>): RecordField {
  const fieldList = Object.entries(fields);
  const readInto: RecordField['readInto'] = (values, value) => {
    if (!Array.isArray(value) || value.length < fieldList.length) throw new Error('fields are missing');
    let at = 0;
    for (const [name, { read }] of fieldList) values[name] = read(value[at++]);
    return values;
  };
  return {
    write: (value) => {
      const values = value as Readonly<Record<string, unknown>>;
      return fieldList.map(([name, { write }]) => (write === undefined ? values[name] : write(values[name])));
    },
    read: (value) => readInto({}, value),
    readInto,
  };
}

const entryKind: Field = {
  write: (kind) => kindNumber(kind as Entry['kind']),
  read: (value) => kindFromNumber(Number(count.read(value))),
};
const entry = record({ index: count, term: count, kind: entryKind, bytes });
const entries: Field = {
  write: (list) => (list as readonly Entry[]).map(entry.write),
  read: (value) => {
    if (!Array.isArray(value)) throw new Error('expected a list of entries');
    return value.map(entry.read);
  },
};
const snapshot = record({
  index: count,
  term: count,
  configuration: record({ voters: strings, learners: strings, outgoingVoters: strings }),
});
const error: Field = {
  // A proposal that the leader rejected can always be retried, whatever the reason was.
  write: (value) => ({ ...errorToWire(value as RucheError), retryable: true }),
  read: (value) => {
    const received = errorFromWire(value);
    if (received === undefined) throw new Error('expected a known error');
    return received;
  },
};

/** A kind's wire number is its position in this list. */
const kinds: ReadonlyArray<readonly [MemberMessage['kind'], RecordField]> = [
  ['pre-vote', record({ term: count, lastIndex: count, lastTerm: count })],
  ['pre-vote-response', record({ term: count, isGranted: flag, removedAt: count })],
  ['vote', record({ term: count, lastIndex: count, lastTerm: count, isTransfer: flag })],
  ['vote-response', record({ term: count, isGranted: flag })],
  [
    'append',
    record({ term: count, previousIndex: count, previousTerm: count, entries, commit: count, needsResponse: flag }),
  ],
  ['append-response', record({ term: count, match: count })],
  ['append-rejection', record({ term: count, previousIndex: count, hintIndex: count, hintTerm: count })],
  ['heartbeat', record({ term: count, commit: count, round: count })],
  ['heartbeat-response', record({ term: count, round: count })],
  ['read', record({ term: count, requestId: count })],
  ['read-response', record({ term: count, requestId: count, index: count })],
  ['timeout-now', record({ term: count })],
  ['chunk', record({ term: count, snapshot, number: count, bytes, isLast: flag })],
  ['chunk-response', record({ term: count, index: count, next: count, isGap: flag })],
  ['propose', record({ incarnation: count, requestId: count, command: bytes })],
  ['proposed', record({ incarnation: count, requestId: count, index: count, term: count })],
  ['rejected', record({ incarnation: count, requestId: count, error })],
];
const numbers = new Map(kinds.map(([kind], number) => [kind, number]));

// Format: | u8 format version | msgpack [ kind number, [ fields ], epoch? ] |. The connection identifies the sender and
// the receiver.
const FORMAT_VERSION = 1;
const packr = new Packr({ useRecords: false, copyBuffers: true });

/** @param epoch The epoch of the sender's log, if known. */
export function encodeMessage(message: MemberMessage, epoch?: number): Uint8Array {
  const number = numbers.get(message.kind) ?? -1;
  const fields = kinds[number]?.[1].write(message);
  const body = packr.pack(epoch === undefined ? [number, fields] : [number, fields, epoch]);
  // Use Node's buffer pool, because a separate allocation costs more than encoding a heartbeat.
  const encoded = Buffer.allocUnsafe(body.length + 1);
  encoded[0] = FORMAT_VERSION;
  encoded.set(body, 1);
  return encoded;
}

/** Throws `message-version` or `message-malformed` if the sender runs an incompatible version or is not Ruche. */
export function decodeMessage(encoded: Uint8Array, from: MemberId, to: MemberId): ReceivedMessage {
  const version = encoded[0];
  if (version !== FORMAT_VERSION)
    throw rpcError('message-version', { version: version ?? 0, supported: FORMAT_VERSION });
  try {
    const [number, fields, encodedEpoch]: unknown[] = packr.unpack(encoded.subarray(1));
    const [kind, codec] = kinds[Number(count.read(number))] ?? [];
    if (codec === undefined) throw new Error(`unknown message kind: ${String(number)}`);
    const epoch = encodedEpoch === undefined ? undefined : count.read(encodedEpoch);
    // Each field of this kind has been validated.
    return codec.readInto({ kind, from, to, epoch }, fields) as ReceivedMessage;
  } catch (cause) {
    throw rpcError('message-malformed', { at: 'Raft message', problem: messageOf(cause), cause });
  }
}
