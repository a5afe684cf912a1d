import type { TSchema } from 'typebox';
import type { EndpointRecord } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { decodePayload, encodePayload, MAX_VALUES, UNLIMITED_VALUES, validated } from './codec.ts';
import { decodeCompactRecords, decodeRemovals, encodeCompactRecords, encodeRemovals } from './compact-records.ts';
import { type AgentMessage, agentMessageSchemas, type ManagerMessage, managerMessageSchemas } from './messages.ts';
import { decodeRecord, type RecordDecoder } from './record-codec.ts';
import { isRecord } from './schema.ts';
import { sanitize } from './untrusted-text.ts';

/** One message fits about 8,000 assigned tasks. It delays heartbeats by up to 0.7 s on a 100 Mbit/s link. */
export const MAX_MESSAGE_BYTES = 8 * 1024 * 1024;

/** A node description must fit in one Raft log entry, which is written whenever the description changes. */
export const MAX_DESCRIPTION_BYTES = 256 * 1024;

/** The limit for a host that is not a member. It fits a description in which every list is full. */
export const MAX_DESCRIPTION_VALUES = 60_000;

/** Message kinds with a lower size limit. */
const limits: Readonly<Record<string, number>> = {
  join: MAX_DESCRIPTION_BYTES,
  openSession: MAX_DESCRIPTION_BYTES,
  description: MAX_DESCRIPTION_BYTES,
};

/** Encodes an agent's message. Throws `message-too-large` if the message must be split. */
export function encodeAgentMessage(message: AgentMessage): Uint8Array {
  return encode(message);
}

/**
 * Decodes, validates and sanitizes an agent's message.
 *
 * @throws `message-version`, `message-kind`, `message-malformed` or `message-too-large`.
 */
export function decodeAgentMessage(bytes: Uint8Array, maxValues = MAX_VALUES): AgentMessage {
  const message = validate(decode(bytes, maxValues), bytes.byteLength, agentMessageSchemas) as AgentMessage;
  return Object.assign(sanitize(agentMessageSchemas[message.kind], message), { kind: message.kind });
}

/** Like `encodeAgentMessage`, for a manager's message. */
export function encodeManagerMessage(message: ManagerMessage): Uint8Array {
  if (message.kind !== 'assignments' || message.assignments.records === undefined) return encode(message);
  const { records, removedRecords } = message.assignments;
  const encoded = {
    records: encodeCompactRecords(records),
    removedRecords: removedRecords && encodeRemovals(removedRecords),
  };
  // An agent of the previous release expects another encoding unless `isCompact` is set.
  const { kind, assignments, ...rest } = message;
  return encode({ kind, isCompact: true, assignments: { ...assignments, ...encoded }, ...rest });
}

/** Like `decodeAgentMessage`, for a manager's message. */
export function decodeManagerMessage(bytes: Uint8Array, recordDecoder: RecordDecoder = decodeRecord): ManagerMessage {
  const { isCompact, ...message } = decode(bytes, UNLIMITED_VALUES);
  const { kind, assignments } = message;
  if (kind !== 'assignments' || !isRecord(assignments) || assignments.records === undefined)
    return validate(message, bytes.byteLength, managerMessageSchemas) as ManagerMessage;
  // The record decoder validates the records, so they are added after the rest of the message has been validated.
  const { records, removedRecords } = assignments;
  // The previous release omits `isCompact` if there are neither records nor removals.
  const removals = isCompact === true &&
    removedRecords !== undefined && { removedRecords: decodeRemovals(removedRecords) };
  const content = { ...assignments, ...removals, records: [] as EndpointRecord[] };
  const result = validate({ ...message, assignments: content }, bytes.byteLength, managerMessageSchemas);
  content.records = decodeCompactRecords(records, recordDecoder);
  return result as ManagerMessage;
}

function encode<Message extends { readonly kind: string }>(message: Message): Uint8Array {
  const bytes = encodePayload(message);
  checkSize(message.kind, bytes.byteLength);
  return bytes;
}

function decode(bytes: Uint8Array, maxValues: number): Readonly<Record<string, unknown>> {
  checkSize('received', bytes.byteLength);
  return decodePayload(bytes, maxValues);
}

function validate(
  message: Readonly<Record<string, unknown>>,
  sizeBytes: number,
  schemas: Readonly<Record<string, TSchema>>,
): unknown {
  const kind = message.kind;
  const schema = typeof kind === 'string' && Object.hasOwn(schemas, kind) ? schemas[kind] : undefined;
  if (schema === undefined)
    throw rpcError('message-kind', { kind: typeof kind === 'string' ? kind.slice(0, 40) : typeof kind });
  checkSize(String(kind), sizeBytes);
  return validated(schema, message, String(kind));
}

function checkSize(kind: string, sizeBytes: number): void {
  const limitBytes = limits[kind] ?? MAX_MESSAGE_BYTES;
  if (sizeBytes > limitBytes) throw rpcError('message-too-large', { kind, sizeBytes, limitBytes });
}
