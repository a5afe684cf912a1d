import type { NodeId } from '../../../src/model/index.ts';
import { opaque } from '../../../src/rpc/protocol/codec.ts';
import type { CallMethod, StreamMethod } from '../../../src/rpc/protocol/method.ts';

/** A unary method with raw bytes that workers and managers may call. */
export const echo: CallMethod<Uint8Array, Uint8Array> = {
  kind: 'call',
  name: 'test.echo',
  callers: ['manager', 'worker'],
  channel: 'control',
  maxConcurrent: 100,
  request: opaque,
  response: opaque,
  timeoutMs: 1_000,
};

/** A streaming method with raw bytes that only managers may call. */
export const byteStream: StreamMethod<Uint8Array, Uint8Array, Uint8Array> = {
  kind: 'stream',
  name: 'test.talk',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 10,
  request: opaque,
  up: opaque,
  down: opaque,
  limits: { windowBytes: 256 * 1024, messageBytes: 4 * 1024 * 1024, queueBytes: 256 * 1024 },
};

export const bulkByteStream: typeof byteStream = { ...byteStream, name: 'test.bulk', channel: 'bulk' };

export const [a, b, w] = ['a', 'b', 'w'] as unknown as readonly [NodeId, NodeId, NodeId];

export const bytesOf = (text: string): Uint8Array => Buffer.from(text);
export const textOf = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString();

/** Waits until in-flight in-memory messages have been delivered. */
export async function waitForDelivery(): Promise<void> {
  for (let tick = 0; tick < 3; tick++) await new Promise((resolve) => setImmediate(resolve));
}
