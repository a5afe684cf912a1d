/** The calls through API tunnels, whose bytes must not change between versions. `schemas.test.ts` covers all their fields. */

import { Readable } from 'node:stream';
import { expect, vi } from 'vitest';
import { portProbeMethod } from '../../src/api/docker/swarm/cluster/encryption.ts';
import { execRecordMethod } from '../../src/api/lookup/execs.ts';
import { dnsChallengeMethod } from '../../src/api/v1/ingress/dns-challenge.ts';
import { logListMethod, logScanMethod } from '../../src/api/v1/logs/node-client.ts';
import { examinationMethod } from '../../src/api/v1/stacks/examination.ts';
import { jsonLineChunks } from '../../src/base/index.ts';
import { volumeTransfer } from '../../src/contract/index.ts';
import { excerptMethod } from '../../src/history/index.ts';
import type { ServiceId, TaskId } from '../../src/model/index.ts';
import { connectToNode, type NodeMethod, streamFromNode } from '../../src/rpc/index.ts';
import type { NodeRequest } from '../../src/volumes/transport/operations.ts';
import { callOperation, serveOperation } from '../../src/volumes/transport/wire.ts';
import { httpResponse, scriptedNode, UPGRADE_RESPONSE } from '../support/rpc/scripted-node.ts';
import { goldenFormat } from './golden.ts';

const { signal } = new AbortController();
const time = '2026-01-02T03:04:05.000000006Z';
const containerId = 'c'.repeat(64);

function goldenMethod<Request extends object, Message>(
  name: string,
  method: NodeMethod<Request, Message>,
  request: NoInfer<Request>,
  messages: NoInfer<Message[]>,
): void {
  const call = async (response: string) => {
    const node = scriptedNode(httpResponse(response));
    const batches = await Array.fromAsync(streamFromNode(node, method, request, signal));
    return { sent: node.received(), decoded: batches.flat() };
  };
  goldenFormat(`node-call-${name}`, {
    encode: async () => ({
      request: (await call('')).sent,
      response: Buffer.from([...jsonLineChunks(messages)].join('')),
    }),
    decode: async ({ response }) => (await call(String(response))).decoded,
    expected: messages,
  });
}

goldenMethod(
  'log-list',
  logListMethod,
  ['web'],
  [
    {
      now: time,
      logs: [{ containerId, taskId: 'task', slot: 1, serviceId: 'id', serviceName: 'web', createdAt: time }],
    },
  ],
);

goldenMethod('log-scan', logScanMethod, { services: ['web'], logs: [{ containerId, since: time }], tail: 5 }, [
  [0, time, 'stdout', 'café'],
  { kind: 'cut', log: 0, before: time },
  { kind: 'problem', log: 0, reason: 'unreadable' },
  { kind: 'complete', log: 0 },
  { kind: 'end' },
]);

goldenMethod(
  'examination',
  examinationMethod,
  {
    tasks: [
      {
        taskId: 'task' as TaskId,
        requests: [{ Port: 80, Host: 'a.test', Scheme: 'https', Path: '/' }],
        publishedPorts: [80],
      },
    ],
    timeoutMs: 3_000,
    trafficOf: ['web' as ServiceId],
  },
  [
    {
      tasks: [{ hasHealthCheck: false, isListening: true, openPorts: [80], singleAddressPorts: [], responses: [200] }],
      traffic: [
        {
          serviceId: 'web',
          route: '',
          requests: [{ key: '0123abcd', successAgesMs: [9], errorAgesMs: [5], missAgesMs: [], isUnavailable: false }],
        },
      ],
    },
  ],
);

goldenMethod('dns-challenge', dnsChallengeMethod, { name: 'apps.test', payload: 'a'.repeat(43) }, [true]);

goldenMethod('history', excerptMethod, { after: '3', through: '9' }, [
  { Index: 9, Time: time, Gaps: [{ After: 0, Through: 2, From: time, Until: time }], Discarded: { nodes: time } },
  { ID: 'id', Index: 4, Time: time, Count: 1, Kind: 'node', Action: 'down', Severity: 'error', Message: 'down' },
]);

goldenMethod('exec', execRecordMethod, { id: 'e'.repeat(64) }, [
  {
    Location: { container: 'web', subject: { id: containerId, name: 'web' }, remoteNode: undefined, task: undefined },
    IsStarted: true,
  },
]);

goldenMethod(
  'port-probe',
  portProbeMethod,
  { id: 'id', transport: 'wireguard', dataPathPort: 4789, self: 'a', peers: [{ name: 'b', address: '192.0.2.2' }] },
  [[{ blockedPorts: [4791], isAcknowledged: true, mtu: 1400 }]],
);

const request: NodeRequest = { operation: 'verify', operationId: 'id', volume: { Name: 'data', Labels: {} } };

/** Plays the manager. Returns its bytes, and what it has made of the node's. */
async function callVolume(response: Uint8Array | undefined) {
  const node = scriptedNode(response);
  const input = Readable.from([Buffer.from('archive')]);
  const call = callOperation(node.tunnel, [request, input, signal], (cause) => new Error('lost', { cause }));
  const output = Buffer.from((await call.next()).value as Uint8Array).toString();
  const outcome = await call.next().then(
    ({ value }) => value,
    (error: Error) => error.message,
  );
  return { sent: node.received(), decoded: [output, outcome] };
}

/** Plays a node that echoes its input, and returns its bytes. */
async function serveVolume(sent: Uint8Array, outcome: string | Error): Promise<Buffer> {
  const { tunnel, received } = scriptedNode(undefined);
  tunnel.push(sent);
  const served = serveOperation(tunnel, async function* (decoded, input) {
    expect(decoded).toEqual(request);
    yield* input;
    if (outcome instanceof Error) throw outcome;
    return outcome;
  });
  await vi.waitUntil(() => received().toString().endsWith('}'), { timeout: 30_000 });
  tunnel.destroy();
  await served;
  return received();
}

goldenFormat('node-call-volumes', {
  async encode() {
    const node = scriptedNode(UPGRADE_RESPONSE);
    (await connectToNode(node, volumeTransfer, signal)).destroy();
    const anyDataFrame = Buffer.from([1, 0, 0, 0, 0, 0, 0, 1, 0]);
    const { sent } = await callVolume(anyDataFrame);
    return {
      upgrade: node.received(),
      request: sent,
      result: await serveVolume(sent, '1-2'),
      error: await serveVolume(sent, new Error('the disk is full')),
    };
  },
  decode: async ({ result, error }) => [(await callVolume(result)).decoded, (await callVolume(error)).decoded],
  expected: [
    ['archive', '1-2'],
    ['archive', 'the disk is full'],
  ],
});
