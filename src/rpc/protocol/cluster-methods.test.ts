import { describe, expect, test } from 'vitest';
import { RucheError } from '../../base/index.ts';
import type { NetworkId, NodeId, TaskId } from '../../model/index.ts';
import { INITIAL_CREDIT_BYTES } from '../transport/streams/message-stream.ts';
import { certificateRenew, clusterMethods, managerLoad, networksSync, taskLogs } from './cluster-methods.ts';
import type { Codec } from './codec.ts';

test('each method has the expected channel and allowed callers', () => {
  const rows = clusterMethods.map(({ name, channel, callers }) => `${name} ${channel}: ${callers.join(' ')}`);
  expect(rows).toEqual([
    'agent.join control: anonymous expired removed worker manager',
    'agent.session control: worker manager removed',
    'agent.output bulk: worker manager',
    'certificate.renew control: worker manager expired',
    'manager.resign control: manager worker expired',
    'manager.verify control: manager worker expired',
    'node.role control: manager worker expired',
    'node.handover control: manager worker',
    'node.ancestry control: manager worker',
    'node.leave control: manager worker',
    'node.duplicate control: manager',
    'usage.query control: manager',
    'networks.sync control: manager',
    'manager.load control: manager',
    'network.find control: worker manager',
    'network.attach control: worker manager',
    'network.describe control: worker manager',
    'network.detach control: worker manager',
    'raft.messages control: manager',
    'raft.snapshot bulk: manager',
    'task.logs bulk: manager',
    'api.tunnel bulk: manager',
    'api.viewer bulk: worker manager',
    'image.sizes bulk: worker manager',
    'image.chunks bulk: worker manager',
    'registry.credentials control: worker manager',
    'image.archive bulk: worker manager',
    'image.describe control: manager',
    'image.exists control: manager',
    'image.fetch bulk: manager',
    'image.needed control: worker manager',
    'image.resolve control: manager',
    'preview.budgets control: worker manager',
    'preview.evict control: worker manager',
  ]);
});

test('method names are unique and well formed, and stream windows cover the initial credit', () => {
  const names = clusterMethods.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const method of clusterMethods) {
    expect(method.name).toMatch(/^[a-z]+\.[a-z]+$/);
    if (method.kind === 'stream') expect(method.limits.windowBytes).toBeGreaterThanOrEqual(INITIAL_CREDIT_BYTES);
  }
});

const samples: ReadonlyArray<readonly [string, Codec<unknown>, unknown]> = [
  [
    'a log request',
    taskLogs.request,
    { nodeId: 'n' as NodeId, taskId: 't' as TaskId, options: { stdout: true, stderr: false, follow: true } },
  ],
  ['logs', taskLogs.down, { records: [{ stream: 'stdout', at: '2026-01-02T03:04:05Z', bytes: Buffer.of(1) }] }],
  ['a load report', managerLoad.response, { delayMs: 700, deferredNodes: 3, sessions: 90, isAccepting: true }],
  ['a network change', networksSync.request, { index: 7, networks: ['n' as NetworkId] }],
  ['a certificate', certificateRenew.response, { certificate: 'pem', rootCertificates: ['a', 'b'] }],
];

describe('payloads round-trip', () => {
  test.each(samples)('%s', (_name, codec, value) => {
    expect(codec.decode(codec.encode(value))).toEqual(value);
  });
});

describe('corrupt payloads fail only with coded errors', () => {
  test.each(samples)('%s', (_name, codec, value) => {
    const encoded = codec.encode(value);
    for (let offset = 0; offset < encoded.length; offset++) {
      for (const bytes of [encoded.subarray(0, offset), flipped(encoded, offset)]) {
        try {
          codec.decode(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(RucheError);
        }
      }
    }
  });
});

function flipped(bytes: Uint8Array, offset: number): Uint8Array {
  const changed = Uint8Array.from(bytes);
  changed[offset] = (changed[offset] ?? 0) ^ 0xff;
  return changed;
}
