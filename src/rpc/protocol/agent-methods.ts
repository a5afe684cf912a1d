import type { Static, TSchema } from 'typebox';
import { rpcError } from '../errors.ts';
import { type Codec, nothing, packed } from './codec.ts';
import {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
  MAX_MESSAGE_BYTES,
} from './message-codec.ts';
import { agentMessageSchemas, managerMessageSchemas } from './messages.ts';
import { streamMethod } from './method.ts';
import { nonEmpty, object } from './schema.ts';

/** What travels on a stream that stands for a connection: its messages, and at the end why it was closed. */
export type Said<Message extends object> = Message | { readonly closed: string };

// said: a message as codec.ts has it, which begins with its format version; or | u8 0 | why, UTF-8 |
const CLOSED = 0;
/** For people; the rest is cut. */
const MAX_REASON_CHARACTERS = 1_000;

function said<Message extends { readonly kind: string }>(
  schemas: Readonly<Record<Message['kind'], TSchema>>,
  encode: (message: Message) => Uint8Array,
  decode: (bytes: Uint8Array) => Message,
  kinds?: readonly Message['kind'][],
): Codec<Said<Message>> {
  const allowed = Object.entries<TSchema>(schemas).filter(([kind]) => kinds?.includes(kind) ?? true);
  return {
    schema: { description: 'a message, selected by its kind field', 'x-kinds': Object.fromEntries(allowed) },
    encode: (value) =>
      'closed' in value
        ? Buffer.concat([Uint8Array.of(CLOSED), Buffer.from(value.closed.slice(0, MAX_REASON_CHARACTERS))])
        : encode(value),
    decode: (bytes) => {
      if (bytes[0] === CLOSED)
        return { closed: Buffer.from(bytes.subarray(1, 1 + 4 * MAX_REASON_CHARACTERS)).toString() };
      const message = decode(bytes);
      if (kinds !== undefined && !kinds.includes(message.kind)) throw rpcError('message-kind', { kind: message.kind });
      return message;
    },
  };
}

/**
 * Questions of a machine that wants to be a node. Nodes may ask too: one that was removed joins again with the certificate that it has.
 */
export const agentJoin = streamMethod({
  name: 'agent.join',
  callers: ['stranger', 'expired', 'removed', 'worker', 'manager'],
  lane: 'control',
  mostOpen: 1,
  request: nothing,
  up: said(agentMessageSchemas, encodeAgentMessage, decodeAgentMessage, ['askTrust', 'join']),
  down: said(managerMessageSchemas, encodeManagerMessage, decodeManagerMessage, [
    'trust',
    'joined',
    'joinRefused',
    'sessionEnded',
  ]),
  limits: { windowBytes: 64 * 1024, messageBytes: MAX_DESCRIPTION_BYTES, queueBytes: 2 * MAX_DESCRIPTION_BYTES },
});

const linkSchema = object({ link: nonEmpty });
/** A random ID, chosen by the agent, that associates the streams of one session. */
export type SessionLink = Static<typeof linkSchema>;
const sessionLink = packed(linkSchema);

/** Sessions of nodes. One that was removed learns that here, from the first answer. */
export const agentSession = streamMethod({
  name: 'agent.session',
  callers: ['worker', 'manager', 'removed'],
  lane: 'control',
  // A session, and the one that takes its place.
  mostOpen: 2,
  request: sessionLink,
  up: said(agentMessageSchemas, encodeAgentMessage, decodeAgentMessage),
  down: said(managerMessageSchemas, encodeManagerMessage, decodeManagerMessage),
  // What waits for a slow agent is eight of the largest messages: a full set of assignments.
  limits: { windowBytes: 256 * 1024, messageBytes: MAX_MESSAGE_BYTES, queueBytes: 8 * MAX_MESSAGE_BYTES },
});

/** Output of tasks, beside the session that asked for it. */
export const agentOutput = streamMethod({
  name: 'agent.output',
  callers: ['worker', 'manager'],
  lane: 'bulk',
  mostOpen: 2,
  request: sessionLink,
  up: said(agentMessageSchemas, encodeAgentMessage, decodeAgentMessage, ['logs', 'logsEnded']),
  down: nothing,
  // Somewhat more than what a manager grants a session's streams of output all together.
  limits: { windowBytes: 1024 * 1024, messageBytes: MAX_MESSAGE_BYTES, queueBytes: 160 * 1024 * 1024 },
});
