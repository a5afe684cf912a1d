import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { Packr, pack } from 'msgpackr';
import { describe, expect, test } from 'vitest';
import { RucheError } from '../../base/index.ts';
import type { EndpointRecord, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { encodePayload } from './codec.ts';
import { encodeCompactRecords } from './compact-records.ts';
import {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
  MAX_MESSAGE_BYTES,
} from './message-codec.ts';
import type { AgentMessage, ManagerMessage } from './messages.ts';

const fence = { epoch: 1, term: 2, index: 3 };

const agentMessages: readonly AgentMessage[] = [
  { kind: 'trustRequest', version: 1 },
  {
    kind: 'join',
    version: 1,
    token: 't',
    request: 'pem',
    availability: 'pause',
    description: { Hostname: 'h' },
    address: '192.0.2.7',
  },
  {
    kind: 'logs',
    sessionId: 's',
    stream: 1,
    records: [{ stream: 'stderr', at: '2026-01-02T03:04:05.000000006Z', bytes: Buffer.of(0, 255) }],
  },
  { kind: 'logsEnded', sessionId: 's', stream: 1, error: 'gone' },
  {
    kind: 'openSession',
    version: 1,
    nodeId: 'node1' as NodeId,
    description: { Hostname: 'h', Resources: { NanoCPUs: 9_007_199_254_740_993n, MemoryBytes: 4096 } },
    bootId: 'b',
    address: '192.0.2.7',
    appliedFence: fence,
    recordDigests: [{ Network: 'net' as NetworkId, Kind: 'task', digest: 2 ** 48 - 1 }],
  },
  { kind: 'heartbeat', sessionId: 's' },
  { kind: 'stopping', sessionId: 's' },
  { kind: 'leaving', sessionId: 's' },
  { kind: 'description', sessionId: 's', description: {} },
  { kind: 'applied', sessionId: 's', fence },
  { kind: 'needComplete', sessionId: 's', request: 1 },
  {
    kind: 'statuses',
    sessionId: 's',
    batch: 1,
    statuses: [
      { taskId: 't' as TaskId, status: { Timestamp: '2026-01-02T03:04:05Z', State: 'running', Message: 'started' } },
    ],
  },
];

const net = 'net' as NetworkId;
const managers = [{ nodeId: 'node1' as NodeId, address: '192.0.2.1:2377' }];

const managerMessages: readonly ManagerMessage[] = [
  { kind: 'trust', version: 1, rootCertificate: 'pem' },
  {
    kind: 'joined',
    nodeId: 'node2' as NodeId,
    address: '192.0.2.2',
    certificate: 'pem',
    rootCertificates: ['pem'],
    managers,
  },
  { kind: 'joinRejected', reason: 'token', text: 'no' },
  { kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 5000 },
  { kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 5000, managers, role: 'worker' },
  { kind: 'cluster', managers, role: 'manager' },
  { kind: 'cluster', managers, role: 'worker', trust: { rootCertificates: ['pem'], desiredIssuer: 'key' } },
  { kind: 'cluster', managers, role: 'worker', level: { featureLevel: 2, featureVersion: '0.2.0' } },
  { kind: 'sessionEnded', reason: 'node was removed', removed: true, fence },
  {
    kind: 'openLogs',
    stream: 1,
    taskId: 't' as TaskId,
    options: { stdout: true, stderr: false, follow: true, since: '1.5', tail: 0 },
    batches: 2,
  },
  { kind: 'moreLogs', stream: 1, batches: 1 },
  { kind: 'closeLogs', stream: 1 },
  { kind: 'heartbeatAck', heartbeatPeriodMs: 5000 },
  {
    kind: 'assignments',
    assignments: {
      kind: 'complete',
      fence,
      set: 1,
      chunk: { number: 2, isLast: false },
      tasks: [],
      removedTasks: [],
      templates: [],
      removedTemplates: [],
    },
  },
  { kind: 'statusesAck', batch: 7 },
  { kind: 'certificates', put: [{ Host: 'example.com', Pem: 'pem' }], hosts: ['example.com'] },
  { kind: 'sessionEnded', reason: 'node was removed', removed: true },
  {
    kind: 'assignments',
    assignments: {
      kind: 'incremental',
      fence,
      appliesTo: fence,
      tasks: [
        {
          ID: 't' as TaskId,
          ServiceID: 'svc' as ServiceId,
          Slot: 1,
          NodeID: 'node1' as NodeId,
          SpecVersion: 9,
          DesiredState: 'running',
          Status: { Timestamp: '2026-01-02T03:04:05Z', State: 'assigned', Message: 'm' },
        },
      ],
      removedTasks: ['gone' as TaskId],
      templates: [
        {
          ServiceID: 'svc' as ServiceId,
          SpecVersion: 9,
          ServiceName: 'web',
          Spec: { ContainerSpec: { Image: 'busybox', StopGracePeriod: 2n ** 62n } },
          Internal: { Revision: 4 },
        },
      ],
      removedTemplates: ['svc.8'],
      records: [
        {
          Kind: 'network',
          Name: 'ingress',
          Network: net,
          VxlanID: 4097,
          DataPathPort: 4789,
          Subnets: ['10.0.1.0/24'],
          MTU: 1400,
          DataPathMTU: 1500,
          Internal: false,
          Ingress: true,
        },
        { Kind: 'node', Network: net, ID: 'node1' as NodeId, Addresses: ['10.0.1.2/24'], DataPathAddr: '192.0.2.1' },
        {
          Kind: 'task',
          Network: net,
          ID: 't' as TaskId,
          NodeID: 'node1' as NodeId,
          ServiceID: 'svc' as ServiceId,
          Addresses: ['10.0.1.3/24', 'fd00::3/64'],
          Interface: 0,
          Slot: 1,
          IsServing: true,
          NameServers: ['192.0.2.53'],
        },
        {
          Kind: 'service',
          Network: net,
          ID: 'svc' as ServiceId,
          Names: ['web', 'www'],
          VirtualIPs: ['10.0.1.4/24'],
          Balance: 'source',
          Ports: [{ Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode: 'keep' }],
        },
      ],
      removedRecords: ['net task t2'],
      keptRecords: [{ Network: 'net' as NetworkId, Kind: 'task' }],
    },
  },
];

describe('messages round-trip', () => {
  test.each(agentMessages)('agent: $kind', (message) => {
    expect(decodeAgentMessage(encodeAgentMessage(message))).toStrictEqual(message);
  });
  test.each(managerMessages)('manager: $kind', (message) => {
    expect(decodeManagerMessage(encodeManagerMessage(message))).toStrictEqual(message);
  });
  test('removes the fields of an agent that this version does not know', () => {
    const description = { Hostname: 'h', extra: 1, Internal: { extra: 'x' } } as object;
    expect(decodeAgentMessage(encodeAgentMessage({ kind: 'description', sessionId: 's', description }))).toStrictEqual({
      kind: 'description',
      sessionId: 's',
      description: { Hostname: 'h', Internal: {} },
    });
  });
  test('preserves any plain data exactly', async () => {
    const leaf = fc.oneof(fc.string(), fc.boolean(), fc.integer(), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n));
    const name = fc.string({ minLength: 1 }).filter((text) => text !== '__proto__');
    await fc.assert(
      fc.property(
        fc.dictionary(name, fc.oneof(leaf, fc.array(leaf, { maxLength: 4 })), { noNullPrototype: true }),
        (data) => {
          const template = {
            ServiceID: 's',
            SpecVersion: 1,
            ServiceName: 'web',
            Spec: data,
            Internal: { Revision: 1 },
          };
          const lists = { tasks: [], removedTasks: [], templates: [template], removedTemplates: [] };
          const assignments = { kind: 'complete', fence: { epoch: 1, term: 1, index: 1 }, ...lists };
          const message = { kind: 'assignments', assignments } as unknown as ManagerMessage;
          // Vitest's equality check mistakes a field named `constructor` for the object's type.
          expect(isDeepStrictEqual(decodeManagerMessage(encodeManagerMessage(message)), message)).toBe(true);
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe('invalid messages are rejected', () => {
  const encode = (version: number, value: unknown) => Uint8Array.from([version, ...pack(value)]);
  const codeOf = (bytes: Uint8Array) => {
    try {
      decodeAgentMessage(bytes);
    } catch (error) {
      return error instanceof RucheError ? error.code : error;
    }
    return 'accepted';
  };
  test.each([
    ['an empty payload', new Uint8Array(0), 'message-version'],
    ['an unsupported version', encode(2, { kind: 'heartbeat', sessionId: 's' }), 'message-version'],
    ['an unknown kind', encode(1, { kind: 'explode' }), 'message-kind'],
    ['a kind that is a property of Object.prototype', encode(1, { kind: 'constructor' }), 'message-kind'],
    ['a message for the opposite direction', encodeManagerMessage({ kind: 'statusesAck', batch: 1 }), 'message-kind'],
    ['a payload that is not an object', encode(1, [1]), 'message-malformed'],
    ['a missing field', encode(1, { kind: 'heartbeat' }), 'message-malformed'],
    ['a field of the wrong type', encode(1, { kind: 'heartbeat', sessionId: 5 }), 'message-malformed'],
    [
      'a class instance inside plain data',
      encode(1, { kind: 'description', sessionId: 's', description: { a: new Date(0) } }),
      'message-malformed',
    ],
    ['an oversized payload', new Uint8Array(MAX_MESSAGE_BYTES + 1), 'message-too-large'],
  ])('%s', (_name, bytes, code) => {
    expect(codeOf(bytes)).toBe(code);
  });
  const opening = { kind: 'openSession', version: 1, nodeId: 'n', bootId: 'b' };
  test.each([
    ['a non-string hostname', { Hostname: 5 }],
    ['a null platform', { Platform: null }],
    ['non-numeric resources', { Resources: { NanoCPUs: '1', MemoryBytes: [] } }],
    ['malformed generic resources', { Resources: { GenericResources: [null] } }],
    ['non-string labels', { Engine: { Labels: { zone: { a: 1 } } } }],
    ['an invalid address range', { Internal: { Ranges: [{ Prefix: 'x', Kind: 'route', Interface: 'eth0' }] } }],
    [
      'a shell command in a tunnel key',
      { Internal: { TunnelKeys: [{ Slot: 0, PublicKey: `${'a'.repeat(42)}; reboot` }] } },
    ],
    ['an unknown condition', { Internal: { Conditions: [{ Type: 'haunted', Message: '' }] } }],
    ['a long condition', { Internal: { Conditions: [{ Type: 'disk-stalled', Message: 'x'.repeat(301) }] } }],
    ['too many conditions', { Internal: { Conditions: Array(50).fill({ Type: 'disk-stalled', Message: '' }) } }],
    [
      'too many unreachable peers',
      { Internal: { UnreachablePeers: { Nodes: Array(17).fill('a'), ReachesNone: true } } },
    ],
    ['null as its disk pressure', { Internal: { DiskPressure: null } }],
    ['a disk pressure without a path', { Internal: { DiskPressure: { Path: {}, Resource: 'space' } } }],
    ['a non-object Internal field', { Internal: 'x' }],
  ])('a description with %s, which would crash every manager that applies it', (_name, description) => {
    expect(codeOf(encode(1, { ...opening, description }))).toBe('message-malformed');
  });
  test.each([
    ['an invalid timestamp', { Timestamp: 'yesterday' }],
    ['an oversized error', { Err: 'x'.repeat(20_000) }],
    ['malformed ports', { PortStatus: { Ports: [{ TargetPort: 'x' }] } }],
  ])('a status with %s, which would make the task unreadable for clients', (_name, changed) => {
    const status = { Timestamp: '2026-01-02T03:04:05Z', State: 'running', Message: 'started', ...changed };
    const message = { kind: 'statuses', sessionId: 's', batch: 1, statuses: [{ taskId: 't', status }] };
    expect(codeOf(encode(1, message))).toBe('message-malformed');
  });
  test.each(['address', 'listenProblem'])(
    'a join request with an oversized %s, which the response would echo',
    (field) => {
      const join = { kind: 'join', version: 1, token: 't', request: 'pem', availability: 'pause', description: {} };
      expect(codeOf(encode(1, { ...join, [field]: 'x'.repeat(20_000) }))).toBe('message-malformed');
    },
  );
  test('a network record with a malformed driver', () => {
    const network = { Kind: 'network', Network: net, Name: 'lan', VxlanID: 0, DataPathPort: 4789, Subnets: [] };
    const empty = { kind: 'complete', fence, tasks: [], removedTasks: [], templates: [], removedTemplates: [] };
    const decodeWith = (Driver: unknown) => () => {
      const records = encodeCompactRecords([{ ...network, Internal: false, Ingress: false, Driver } as EndpointRecord]);
      return decodeManagerMessage(encode(1, { kind: 'assignments', assignments: { ...empty, records } }));
    };
    const IPAM = { Config: [{ Subnet: '192.0.2.0/24' }] };
    expect(decodeWith({ Name: 'macvlan', EnableIPv6: true, IPAM, Options: { parent: 'eth0' } })).not.toThrow();
    expect(decodeWith({ Name: 'macvlan', ConfigFrom: 'settings' })).not.toThrow();
    expect(decodeWith({ Name: 5 })).toThrow('malformed message');
  });
  test('a description that is too large for a Raft log entry', () => {
    const description = { Hostname: 'x'.repeat(MAX_DESCRIPTION_BYTES) };
    expect(codeOf(encode(1, { ...opening, description }))).toBe('message-too-large');
  });
  test('data that is nested too deeply', () => {
    let deep: unknown = {};
    for (let level = 0; level < 60; level++) deep = { deep };
    expect(codeOf(encode(1, { kind: 'description', sessionId: 's', description: deep }))).toBe('message-malformed');
  });
  test('data with shared references, which would take exponential time to validate', () => {
    const shared = [1];
    const description = { a: [shared, shared] };
    const value = { kind: 'description', sessionId: 's', description };
    const bytes = new Packr({ useRecords: false, structuredClone: true }).pack(value);
    expect(codeOf(Uint8Array.from([1, ...bytes]))).toBe('message-malformed');
  });
  test('record definitions, each of which would compile a function', () => {
    const value = { kind: 'heartbeat', sessionId: 's' };
    const bytes = new Packr({ useRecords: true }).pack(value);
    expect(codeOf(Uint8Array.from([1, ...bytes]))).toBe('message-malformed');
  });
  test('an integer that the store cannot encode', () => {
    const packer = new Packr({ useRecords: false, useBigIntExtension: true });
    const description = { Hostname: 'h', more: 2n ** 64n };
    const bytes = packer.pack({ kind: 'description', sessionId: 's', description });
    expect(codeOf(Uint8Array.from([1, ...bytes]))).toBe('message-malformed');
  });
  test('an oversized message, when the sender encodes it', () => {
    const description = { Hostname: 'x'.repeat(MAX_MESSAGE_BYTES) };
    expect(() => encodeAgentMessage({ kind: 'description', sessionId: 's', description })).toThrow(/split it/);
  });
  test('random and corrupt bytes, always with a coded error', async () => {
    const encoded = agentMessages.map(encodeAgentMessage);
    const corrupted = fc
      .tuple(
        fc.integer({ min: 0, max: encoded.length - 1 }),
        fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 6 }),
      )
      .map(([index, mutations]) => {
        const bytes = Uint8Array.from(encoded[index] ?? []);
        for (const [offset, value] of mutations) bytes[offset % bytes.length] = value;
        return bytes;
      });
    const random = fc.uint8Array({ maxLength: 200 }).map((bytes) => Uint8Array.from([1, ...bytes]));
    await fc.assert(
      fc.property(fc.oneof(corrupted, random), (bytes) => {
        expect(['accepted', 'message-version', 'message-kind', 'message-malformed']).toContain(codeOf(bytes));
      }),
      { numRuns: 2000 },
    );
  });
});

test('decodes assignments without records, which the previous release does not mark as compact', () => {
  const lists = { tasks: [], removedTasks: [], templates: [], removedTemplates: [], removedRecords: [] };
  const assignments = { kind: 'incremental', fence: { epoch: 1, term: 2, index: 3 }, ...lists };
  const bytes = encodePayload({ kind: 'assignments', assignments: { ...assignments, records: new Uint8Array() } });
  expect(decodeManagerMessage(bytes)).toEqual({ kind: 'assignments', assignments: { ...assignments, records: [] } });
});
