import type { MessagePort } from 'node:worker_threads';
import type { Channel } from '../../../base/index.ts';
import type { FromRelay, ToRelay } from './connection-relay.ts';

type Message = FromRelay | ToRelay;
type BytesMessage = Extract<Message, { readonly bytes: Uint8Array }>;

/** Smaller buffers are copied to the other thread, because that costs less than a transfer. */
const MIN_TRANSFER_BYTES = 8 * 1024;
/** A message takes no more chunks once it has this size, so that one connection cannot occupy the receiver for long. */
const MAX_JOINED_BYTES = 256 * 1024;

/** A message of a batch. Consecutive messages with bytes of the same connection share an entry. */
interface Entry {
  readonly message: Message;
  readonly chunks: Uint8Array[];
  length: number;
}

/**
 * Wraps a MessagePort as the channel of a relay. It posts the messages of one event loop iteration together, because waking the
 * other thread costs more than handling a small message, and a manager exchanges thousands of those per second with its agents.
 *
 * TLS delivers bulk data in chunks of 16 KiB. The channel copies them once, into a larger buffer that it transfers.
 */
export function relayChannel<Out extends Message, In extends Message>(port: MessagePort): Channel<Out, In> {
  const batch: Entry[] = [];
  return {
    post: (message) => {
      if (batch.length === 0) setImmediate(() => postBatch(port, batch.splice(0)));
      addToBatch(batch, message);
    },
    listen: (receive) => {
      port.on('message', (messages: readonly In[]) => {
        for (const message of messages) receive(message);
      });
    },
  };
}

function hasBytes(message: Message): message is BytesMessage {
  return message.kind === 'data' || message.kind === 'write';
}

function addToBatch(batch: Entry[], message: Message): void {
  const last = batch.at(-1);
  if (!hasBytes(message)) batch.push({ message, chunks: [], length: 0 });
  else if (last && hasBytes(last.message) && last.message.id === message.id && last.length < MAX_JOINED_BYTES) {
    last.chunks.push(message.bytes);
    last.length += message.bytes.length;
  } else batch.push({ message, chunks: [message.bytes], length: message.bytes.length });
}

function postBatch(port: MessagePort, batch: readonly Entry[]): void {
  const transferred: ArrayBuffer[] = [];
  const messages = batch.map(({ message, chunks, length }) => {
    if (!hasBytes(message)) return message;
    // A buffer from the pool could not be transferred, and a message would copy the whole pool.
    const bytes = Buffer.allocUnsafeSlow(length);
    let offset = 0;
    for (const chunk of chunks) {
      bytes.set(chunk, offset);
      offset += chunk.length;
    }
    if (length >= MIN_TRANSFER_BYTES) transferred.push(bytes.buffer);
    return { ...message, bytes };
  });
  port.postMessage(messages, transferred);
}
