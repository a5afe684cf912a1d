import { once } from 'node:events';
import { MessageChannel } from 'node:worker_threads';
import { expect, test } from 'vitest';
import type { FromRelay, ToRelay } from './connection-relay.ts';
import { relayChannel } from './relay-channel.ts';

/** Posts messages in one event loop iteration, and returns what the other thread receives. */
async function deliver(messages: readonly ToRelay[]): Promise<ToRelay[]> {
  const { port1, port2 } = new MessageChannel();
  const channel = relayChannel<ToRelay, FromRelay>(port1);
  for (const message of messages) channel.post(message);
  const [batch] = await once(port2, 'message');
  port1.close();
  return batch;
}

const write = (id: number, ...bytes: number[]): ToRelay => ({ kind: 'write', id, bytes: Uint8Array.from(bytes) });

test('joins only consecutive bytes of the same connection', async () => {
  const end = { kind: 'end', id: 1 } as const;
  const received = await deliver([write(1, 1), write(1, 2, 3), write(2, 4), write(1, 5), end, write(1, 6)]);
  expect(received).toEqual([write(1, 1, 2, 3), write(2, 4), write(1, 5), end, write(1, 6)]);
});

test("delivers bulk data in messages of a limited size, and leaves the sender's buffers intact", async () => {
  const chunks = Array.from({ length: 20 }, (_, index) => Buffer.alloc(16 * 1024, index));
  const received = await deliver(chunks.map((bytes) => ({ kind: 'write', id: 1, bytes })));
  const parts = received.flatMap((message) => (message.kind === 'write' ? [message.bytes] : []));
  expect(parts.map(({ length }) => length / 1024)).toEqual([256, 64]);
  expect(Buffer.concat(parts).equals(Buffer.concat(chunks))).toBe(true);
});
