import type { NodeId } from '../../../src/model/index.ts';
import { opaque } from '../../../src/rpc/protocol/codec.ts';
import type { CallMethod, StreamMethod } from '../../../src/rpc/protocol/method.ts';

/** Calls of bytes, for workers and managers. */
export const echo: CallMethod<Uint8Array, Uint8Array> = {
  kind: 'call',
  name: 'test.echo',
  callers: ['manager', 'worker'],
  lane: 'control',
  mostOpen: 100,
  request: opaque,
  answer: opaque,
  timeoutMs: 1_000,
};

/** Streams of bytes, for managers alone. */
export const talk: StreamMethod<Uint8Array, Uint8Array, Uint8Array> = {
  kind: 'stream',
  name: 'test.talk',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 10,
  request: opaque,
  up: opaque,
  down: opaque,
  limits: { windowBytes: 256 * 1024, messageBytes: 4 * 1024 * 1024, queueBytes: 256 * 1024 },
};

export const bulkTalk: typeof talk = { ...talk, name: 'test.bulk', lane: 'bulk' };

export const [a, b, w] = ['a', 'b', 'w'] as unknown as readonly [NodeId, NodeId, NodeId];

export const bytesOf = (text: string): Uint8Array => Buffer.from(text);
export const textOf = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString();

/** What is under way in memory has arrived. */
export async function arrived(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
}
