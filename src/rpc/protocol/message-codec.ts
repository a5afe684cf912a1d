import { Packr } from 'msgpackr';
import { rpcError } from '../errors.ts';
import type { AgentMessage, ManagerMessage } from './messages.ts';
import { recordOf, type Shape } from './shape.ts';
import { agentMessageShapes, managerMessageShapes } from './shapes.ts';
import { unpack } from './unpack.ts';

// message: | u8 format version | msgpack map with `kind` |
// Integers keep their JavaScript type: a number comes back as a number, a bigint (64 bits at most) as a bigint.

const FORMAT_VERSION = 1;

/** One message. Heartbeats wait behind it: 8 MiB take 0.7 s on a 100 Mbit link. About 8000 assigned tasks fit. */
export const MAX_MESSAGE_BYTES = 8 * 1024 * 1024;

/** What a machine says of itself goes into one entry of the log, with each change of it. */
export const MAX_DESCRIPTION_BYTES = 256 * 1024;

/** Kinds whose messages are shorter than any may be. */
const limits: Readonly<Record<string, number>> = {
  join: MAX_DESCRIPTION_BYTES,
  openSession: MAX_DESCRIPTION_BYTES,
  description: MAX_DESCRIPTION_BYTES,
};

// Records (msgpackr's own extension) would tie a message to those before it.
// A field that is `undefined` is absent: JavaScript tells them apart, the wire must not.
const options = { useRecords: false, encodeUndefinedAsNil: false, skipValues: [undefined] };
const packr = new Packr(options);

/** The bytes of a message. `message-too-large` when it must be split. */
export function encodeAgentMessage(message: AgentMessage): Uint8Array {
  return encode(message);
}

/** Reads and checks a message: `RucheError` with `message-version`, `message-kind`, `message-malformed` or `message-too-large`. */
export function decodeAgentMessage(bytes: Uint8Array): AgentMessage {
  // The shape of the message's kind was checked field by field.
  return decode(bytes, agentMessageShapes) as AgentMessage;
}

/** As `encodeAgentMessage`, for the other direction. */
export function encodeManagerMessage(message: ManagerMessage): Uint8Array {
  return encode(message);
}

/** As `decodeAgentMessage`, for the other direction. */
export function decodeManagerMessage(bytes: Uint8Array): ManagerMessage {
  // The shape of the message's kind was checked field by field.
  return decode(bytes, managerMessageShapes) as ManagerMessage;
}

function encode(message: AgentMessage | ManagerMessage): Uint8Array {
  const body = packr.pack(message);
  const sizeBytes = body.byteLength + 1;
  checkSize(message.kind, sizeBytes);
  // From Node's pool: memory of its own costs a small message as much as packing it.
  const bytes = Buffer.allocUnsafe(sizeBytes);
  bytes[0] = FORMAT_VERSION;
  bytes.set(body, 1);
  return bytes;
}

function decode(bytes: Uint8Array, shapes: Readonly<Record<string, Shape>>): unknown {
  checkSize('received', bytes.byteLength);
  const version = bytes[0];
  if (version !== FORMAT_VERSION) throw rpcError('message-version', { version: version ?? 0, known: FORMAT_VERSION });
  const message = recordOf(unpack(bytes.subarray(1)), 'message');
  const kind = message.kind;
  const shape = typeof kind === 'string' && Object.hasOwn(shapes, kind) ? shapes[kind] : undefined;
  if (shape === undefined)
    throw rpcError('message-kind', { kind: typeof kind === 'string' ? kind.slice(0, 40) : typeof kind });
  checkSize(String(kind), bytes.byteLength);
  shape(message, String(kind));
  return message;
}

function checkSize(kind: string, sizeBytes: number): void {
  const limitBytes = limits[kind] ?? MAX_MESSAGE_BYTES;
  if (sizeBytes > limitBytes) throw rpcError('message-too-large', { kind, sizeBytes, limitBytes });
}
