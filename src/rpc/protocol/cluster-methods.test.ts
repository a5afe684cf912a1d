import { describe, expect, test } from 'vitest';
import { RucheError } from '../../base/index.ts';
import type { NetworkId, NodeId, TaskId } from '../../model/index.ts';
import { FIRST_CREDIT_BYTES } from '../transport/streams/message-stream.ts';
import { certificateRenew, clusterMethods, networksKnown, taskLogs } from './cluster-methods.ts';
import type { Codec } from './codec.ts';

test('who may call what', () => {
  const rows = clusterMethods.map(({ name, lane, callers }) => `${name} ${lane}: ${callers.join(' ')}`);
  expect(rows).toEqual([
    'agent.join control: stranger expired removed worker manager',
    'agent.session control: worker manager removed',
    'agent.output bulk: worker manager',
    'certificate.renew control: worker manager expired',
    'manager.resign control: manager worker expired',
    'node.role control: manager worker expired',
    'node.twin control: manager',
    'networks.known control: manager',
    'network.find control: worker manager',
    'network.attach control: worker manager',
    'network.describe control: worker manager',
    'network.detach control: worker manager',
    'raft.messages control: manager',
    'raft.snapshot bulk: manager',
    'task.logs bulk: manager',
    'image.archive bulk: worker manager',
    'image.held control: manager',
    'image.give bulk: manager',
  ]);
});

test('every method has a name of its own that a frame carries, and windows that hold the first credit', () => {
  const names = clusterMethods.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const method of clusterMethods) {
    expect(method.name).toMatch(/^[a-z]+\.[a-z]+$/);
    if (method.kind === 'stream') expect(method.limits.windowBytes).toBeGreaterThanOrEqual(FIRST_CREDIT_BYTES);
  }
});

const samples: ReadonlyArray<readonly [string, Codec<unknown>, unknown]> = [
  [
    'a question for logs',
    taskLogs.request,
    { nodeId: 'n' as NodeId, taskId: 't' as TaskId, options: { stdout: true, stderr: false, follow: true } },
  ],
  ['logs', taskLogs.down, { records: [{ stream: 'stdout', at: '2026-01-02T03:04:05Z', bytes: Buffer.of(1) }] }],
  ['a change of networks', networksKnown.request, { index: 7, networks: ['n' as NetworkId] }],
  ['a certificate', certificateRenew.answer, { certificate: 'pem', rootCertificates: ['a', 'b'] }],
];

describe('what is sent comes back', () => {
  test.each(samples)('%s', (_name, codec, value) => {
    expect(codec.decode(codec.encode(value))).toEqual(value);
  });
});

describe('what is none is refused with a code', () => {
  test.each(samples)('%s', (_name, codec, value) => {
    const whole = codec.encode(value);
    for (let at = 0; at < whole.length; at++) {
      for (const bytes of [whole.subarray(0, at), flipped(whole, at)]) {
        try {
          codec.decode(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(RucheError);
        }
      }
    }
  });
});

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  const changed = Uint8Array.from(bytes);
  changed[at] = (changed[at] ?? 0) ^ 0xff;
  return changed;
}
