import type { TSchema } from 'typebox';
import { sanitizeText } from '../../base/index.ts';
import { rpcError } from '../errors.ts';
import { type Codec, nothing, packed } from './codec.ts';
import {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
  MAX_DESCRIPTION_VALUES,
  MAX_MESSAGE_BYTES,
} from './message-codec.ts';
import { agentMessageSchemas, managerMessageSchemas } from './messages.ts';
import { streamMethod } from './method.ts';
import type { RecordDecoder } from './record-codec.ts';
import { identifier, object } from './schema.ts';

/** An item on a stream that represents an agent connection: a message or, at the end, the close reason. */
export type Envelope<Message extends object> = Message | { readonly closed: string };

// envelope: a message from message-codec.ts, which starts with its format version, or | u8 0 | close reason, UTF-8 |
const CLOSED = 0;
/** Longer close reasons are truncated. */
const MAX_REASON_CHARACTERS = 1_000;

function envelopeCodec<Message extends { readonly kind: string }>(
  schemas: Readonly<Record<Message['kind'], TSchema>>,
  encode: (message: Message) => Uint8Array,
  decode: (bytes: Uint8Array) => Message,
  kinds?: readonly Message['kind'][],
): Codec<Envelope<Message>> {
  const allowed = Object.entries<TSchema>(schemas).filter(([kind]) => kinds?.includes(kind) ?? true);
  return {
    schema: { description: 'a message, selected by its kind field', 'x-kinds': Object.fromEntries(allowed) },
    encode: (value) =>
      'closed' in value
        ? Buffer.concat([Uint8Array.of(CLOSED), Buffer.from(value.closed.slice(0, MAX_REASON_CHARACTERS))])
        : encode(value),
    decode: (bytes) => {
      if (bytes[0] === CLOSED)
        return { closed: sanitizeText(Buffer.from(bytes.subarray(1, 1 + 4 * MAX_REASON_CHARACTERS)).toString()) };
      const message = decode(bytes);
      if (kinds !== undefined && !kinds.includes(message.kind)) throw rpcError('message-kind', { kind: message.kind });
      return message;
    },
  };
}

/** A host that is not a member sends nothing larger than its description. */
const decodeFromNonMember = (bytes: Uint8Array) => decodeAgentMessage(bytes, MAX_DESCRIPTION_VALUES);
const NON_MEMBER_LIMITS = {
  windowBytes: 64 * 1024,
  messageBytes: MAX_DESCRIPTION_BYTES,
  queueBytes: 2 * MAX_DESCRIPTION_BYTES,
};

/** Join requests. Nodes may also call this method, because a removed node rejoins with its old certificate. */
export const agentJoin = streamMethod({
  name: 'agent.join',
  callers: ['anonymous', 'expired', 'removed', 'worker', 'manager'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  up: envelopeCodec(agentMessageSchemas, encodeAgentMessage, decodeFromNonMember, ['trustRequest', 'join']),
  down: envelopeCodec(managerMessageSchemas, encodeManagerMessage, decodeManagerMessage, [
    'trust',
    'joined',
    'joinRejected',
    'sessionEnded',
  ]),
  limits: NON_MEMBER_LIMITS,
});

/** A random ID, chosen by the agent, that associates the streams of one session. */
const sessionLink = packed(object({ link: identifier() }));

/** An agent's session. A removed node may call this method and learns of its removal from the first response. */
export const agentSession = streamMethod({
  name: 'agent.session',
  callers: ['worker', 'manager', 'removed'],
  channel: 'control',
  // A session and its replacement.
  maxConcurrent: 2,
  request: sessionLink,
  up: envelopeCodec(agentMessageSchemas, encodeAgentMessage, decodeAgentMessage),
  down: envelopeCodec(managerMessageSchemas, encodeManagerMessage, decodeManagerMessage),
  // The queue for a slow agent fits a full set of assignments, which is up to eight maximum-size messages.
  limits: { windowBytes: 256 * 1024, messageBytes: MAX_MESSAGE_BYTES, queueBytes: 8 * MAX_MESSAGE_BYTES },
  forRemoved: {
    up: envelopeCodec(agentMessageSchemas, encodeAgentMessage, decodeFromNonMember),
    limits: NON_MEMBER_LIMITS,
  },
});

/**
 * The receive window of an agent that shares its process with many others. One event loop iteration may read a full
 * window for each of them, and no heartbeat is sent until it ends. A much smaller window would slow down a complete set.
 */
const SHARED_PROCESS_WINDOW_BYTES = 64 * 1024;

/** Returns `agentSession` for a process that runs many agents, which share one decoder for endpoint records. */
export function agentSessionWith(recordDecoder: RecordDecoder): typeof agentSession {
  const decode = (bytes: Uint8Array) => decodeManagerMessage(bytes, recordDecoder);
  const limits = { ...agentSession.limits, windowBytes: SHARED_PROCESS_WINDOW_BYTES };
  return { ...agentSession, limits, down: envelopeCodec(managerMessageSchemas, encodeManagerMessage, decode) };
}

/** Carries task logs, separately from the session that requested them. */
export const agentOutput = streamMethod({
  name: 'agent.output',
  callers: ['worker', 'manager'],
  channel: 'bulk',
  maxConcurrent: 2,
  request: sessionLink,
  up: envelopeCodec(agentMessageSchemas, encodeAgentMessage, decodeAgentMessage, ['logs', 'logsEnded']),
  down: nothing,
  // The queue is slightly larger than the total credit that a manager grants to a session's log streams.
  limits: { windowBytes: 1024 * 1024, messageBytes: MAX_MESSAGE_BYTES, queueBytes: 160 * 1024 * 1024 },
});
