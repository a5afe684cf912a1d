import type { TSchema } from 'typebox';
import { rpcError } from '../errors.ts';
import { decodePayload, encodePayload, validated } from './codec.ts';
import { type AgentMessage, agentMessageSchemas, type ManagerMessage, managerMessageSchemas } from './messages.ts';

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

/** The bytes of a message. `message-too-large` when it must be split. */
export function encodeAgentMessage(message: AgentMessage): Uint8Array {
  return encode(message);
}

/** Reads and checks a message: `RucheError` with `message-version`, `message-kind`, `message-malformed` or `message-too-large`. */
export function decodeAgentMessage(bytes: Uint8Array): AgentMessage {
  return decode(bytes, agentMessageSchemas) as AgentMessage;
}

/** As `encodeAgentMessage`, for the other direction. */
export function encodeManagerMessage(message: ManagerMessage): Uint8Array {
  return encode(message);
}

/** As `decodeAgentMessage`, for the other direction. */
export function decodeManagerMessage(bytes: Uint8Array): ManagerMessage {
  return decode(bytes, managerMessageSchemas) as ManagerMessage;
}

function encode(message: AgentMessage | ManagerMessage): Uint8Array {
  const bytes = encodePayload(message);
  checkSize(message.kind, bytes.byteLength);
  return bytes;
}

function decode(bytes: Uint8Array, schemas: Readonly<Record<string, TSchema>>): unknown {
  checkSize('received', bytes.byteLength);
  const message = decodePayload(bytes);
  const kind = message.kind;
  const schema = typeof kind === 'string' && Object.hasOwn(schemas, kind) ? schemas[kind] : undefined;
  if (schema === undefined)
    throw rpcError('message-kind', { kind: typeof kind === 'string' ? kind.slice(0, 40) : typeof kind });
  checkSize(String(kind), bytes.byteLength);
  return validated(schema, message, String(kind));
}

function checkSize(kind: string, sizeBytes: number): void {
  const limitBytes = limits[kind] ?? MAX_MESSAGE_BYTES;
  if (sizeBytes > limitBytes) throw rpcError('message-too-large', { kind, sizeBytes, limitBytes });
}
