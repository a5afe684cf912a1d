import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll } from 'vitest';
import { decodeState, encodeBatch, encodeStateHeader, SEED_BYTES } from '../../src/agent/state/format.ts';
import type { AgentRecord } from '../../src/agent/state/state.ts';
import { errorFromWire, errorToWire, type Random, type RucheError } from '../../src/base/index.ts';
import { encryptBackup, type NodeKeys, openBackup, readKeyFile, writeKeyFile } from '../../src/ca/index.ts';
import { type ContainerRecord, decodeRecord, encodeRecord } from '../../src/engine/embedded/containers/record.ts';
import { decodeVolumeRecord, type VolumeRecord } from '../../src/engine/embedded/volumes/volume-record.ts';
import { kindNames } from '../../src/model/index.ts';
import { type MemberFile, readMember, writeMember } from '../../src/node/lifecycle/member-file.ts';
import { type Configuration, decodeConfiguration, encodeConfiguration } from '../../src/raft/configuration.ts';
import type { Entry as RaftEntry } from '../../src/raft/index.ts';
import { decodeMessage, encodeMessage, type MemberMessage } from '../../src/replication/driver/message-codec.ts';
import { toPersisted, toRecord, toWalSnapshot } from '../../src/replication/driver/records.ts';
import { decodeError, encodeError } from '../../src/rpc/protocol/error-codec.ts';
import {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
} from '../../src/rpc/protocol/message-codec.ts';
import type { AgentMessage, ManagerMessage } from '../../src/rpc/protocol/messages.ts';
import {
  END_MESSAGE,
  END_STREAM,
  FrameReader,
  FrameWriter,
  frameKinds,
} from '../../src/rpc/transport/framing/frames.ts';
import { decodeHello, encodeHello, type Hello } from '../../src/rpc/transport/framing/hello.ts';
import { type AnyPut, decodeEntry, type Entry, encodeEntry, Store, snapshotSlices } from '../../src/store/index.ts';
import { openLog } from '../../src/wal/index.ts';
import { volumeFileSamples } from '../support/volume-files.ts';
import { SimulatedDisk } from '../support/wal/simulated/index.ts';
import { goldenFormat, mapValues } from './golden.ts';
import {
  containerId,
  NOW,
  networkId,
  nodeId,
  objects,
  sampleBytes,
  serviceId,
  TIMESTAMP,
  taskId,
  taskStatus,
} from './samples.ts';

const directory = mkdtempSync(join(tmpdir(), 'ruche-golden-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Pins a format that encodes each value as one byte string. */
function goldenValues<T>(
  name: string,
  samples: Readonly<Record<string, T>>,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Buffer) => unknown,
): void {
  goldenFormat(name, {
    encode: () => mapValues(samples, encode),
    decode: (parts) => mapValues(parts, decode),
    expected: samples,
  });
}

/** Pins a format whose reader and writer take a file path. */
function goldenFile<T>(
  name: string,
  sample: T,
  write: (path: string, value: T) => Promise<void>,
  read: (path: string) => unknown,
  randomized?: RegExp,
): void {
  const path = join(directory, name);
  goldenFormat(name, {
    encode: async () => {
      await write(path, sample);
      return { file: readFileSync(path) };
    },
    decode: ({ file = '' }) => {
      writeFileSync(path, file, { mode: 0o600 });
      return read(path);
    },
    expected: sample,
    ...(randomized && { randomized }),
  });
}

// Raft log entries and store snapshots

const puts = Object.entries(objects).map(
  ([table, object]) => ({ kind: 'put', table, object, newVersion: true }) as AnyPut,
);
const creation: Entry = { version: 1, epoch: 1, storeTime: NOW, transactions: [{ preconditions: [], changes: puts }] };
const otherChanges: Entry = {
  ...creation,
  transactions: [
    {
      preconditions: [
        { kind: 'revision', table: 'task', id: taskId, revision: 1 },
        { kind: 'version', table: 'service', id: serviceId, index: 1 },
        { kind: 'exists', table: 'node', id: nodeId },
        { kind: 'absent', table: 'config', id: 'config2' },
        { kind: 'nameFree', table: 'service', name: 'web', exceptId: serviceId },
        { kind: 'unused', table: 'network', id: networkId },
        { kind: 'portFree', table: 'service', port: 'tcp/8080', mode: 'ingress', exceptId: serviceId },
      ],
      changes: [{ kind: 'remove', table: 'network', id: networkId }],
    },
    {
      preconditions: [],
      changes: [
        { kind: 'assign', table: 'task', message: 'assigned', at: NOW, placements: [{ taskId, revision: 1, nodeId }] },
      ],
    },
  ],
};
goldenValues('raft-command-entry', { creation, otherChanges }, encodeEntry, decodeEntry);

const fields = { Status: taskStatus, DesiredState: 'shutdown' } as const;
const patch: Entry = {
  ...creation,
  transactions: [{ preconditions: [], changes: [{ kind: 'patch', table: 'task', id: taskId, revision: 1, fields }] }],
};
goldenValues('raft-task-patch', { patch }, encodeEntry, decodeEntry);

const configuration: Configuration = { voters: ['a', 'b'], learners: ['c'], outgoingVoters: ['a'] };
goldenValues('raft-configuration-entry', { configuration }, encodeConfiguration, decodeConfiguration);

const store = new Store();
store.apply(1, creation);
const storeContents = (source: Store) => [
  source.index,
  source.storeTime,
  ...kindNames.map((kind) => [...source.list(kind)]),
];
goldenFormat('store-snapshot', {
  encode: () =>
    Object.fromEntries([...snapshotSlices(store.capture())].map((chunk, index) => [`chunk ${index}`, chunk])),
  decode: async (chunks) => {
    const restored = new Store();
    await restored.restore(Readable.from(Object.values(chunks)));
    return storeContents(restored);
  },
  expected: storeContents(store),
});

// The write-ahead log

const snapshot = { index: 1, term: 1, configuration };
const hardState = { term: 2, vote: 'a', commit: 3 };
const entries: RaftEntry[] = [
  { index: 1, term: 1, kind: 'no-op', bytes: sampleBytes(0) },
  { index: 2, term: 2, kind: 'no-op', bytes: sampleBytes(0) },
  { index: 3, term: 2, kind: 'configuration', bytes: sampleBytes(4) },
  { index: 4, term: 2, kind: 'command', bytes: sampleBytes(8) },
];
const openSampleLog = (disk: SimulatedDisk) =>
  openLog({
    disk,
    dataKey: sampleBytes(32),
    segmentBytes: 512,
    randomBytes: (length) => sampleBytes(length, 64),
    onFatal: (error) => {
      throw error;
    },
  });
goldenFormat('wal', {
  encode: async () => {
    const disk = new SimulatedDisk();
    const { log } = await openSampleLog(disk);
    await log.append(entries.map(toRecord), hardState);
    await log.writeSnapshot(toWalSnapshot(snapshot), Readable.from([sampleBytes(8)]), 0);
    await log.close();
    const files: Record<string, Uint8Array> = {};
    for (const name of (await disk.list()).filter((listed) => !listed.endsWith('.tmp')).sort()) {
      const file = await disk.open(name, { create: false });
      files[name] = await file.read(0, await file.size());
    }
    return files;
  },
  decode: async (files) => {
    const disk = new SimulatedDisk();
    for (const [name, bytes] of Object.entries(files)) await (await disk.open(name, { create: true })).write(0, bytes);
    const { log, recovered } = await openSampleLog(disk);
    const chunks = await Array.fromAsync(recovered.snapshot?.chunks() ?? []);
    await log.close();
    return { ...toPersisted(recovered), chunks };
  },
  expected: { hardState, snapshot, entries: entries.slice(1), chunks: [sampleBytes(8)] },
});

// Raft messages. Their fields are encoded by position, so each sample gives all of its fields different values.

const envelope = { from: 'a', to: 'b', term: 1 };
const error = errorFromWire({
  code: 'sample',
  kind: 'unavailable',
  retryable: true,
  message: 'sample error',
}) as RucheError;
const raftMessages: { readonly [K in MemberMessage['kind']]: Extract<MemberMessage, { kind: K }> } = {
  'pre-vote': { kind: 'pre-vote', ...envelope, lastIndex: 2, lastTerm: 3 },
  'pre-vote-response': { kind: 'pre-vote-response', ...envelope, isGranted: true, removedAt: 2 },
  vote: { kind: 'vote', ...envelope, lastIndex: 2, lastTerm: 3, isTransfer: true },
  'vote-response': { kind: 'vote-response', ...envelope, isGranted: true },
  append: { kind: 'append', ...envelope, previousIndex: 2, previousTerm: 3, entries, commit: 4, needsResponse: true },
  'append-response': { kind: 'append-response', ...envelope, match: 2 },
  'append-rejection': { kind: 'append-rejection', ...envelope, previousIndex: 2, hintIndex: 3, hintTerm: 4 },
  heartbeat: { kind: 'heartbeat', ...envelope, commit: 2, round: 3 },
  'heartbeat-response': { kind: 'heartbeat-response', ...envelope, round: 2 },
  read: { kind: 'read', ...envelope, requestId: 2 },
  'read-response': { kind: 'read-response', ...envelope, requestId: 2, index: 3 },
  'timeout-now': { kind: 'timeout-now', ...envelope },
  chunk: {
    kind: 'chunk',
    ...envelope,
    snapshot: { ...snapshot, index: 3, term: 4 },
    number: 2,
    bytes: sampleBytes(4),
    isLast: true,
  },
  'chunk-response': { kind: 'chunk-response', ...envelope, index: 2, next: 3, isGap: true },
  propose: { kind: 'propose', incarnation: 1, requestId: 2, command: sampleBytes(4) },
  proposed: { kind: 'proposed', incarnation: 1, requestId: 2, index: 3, term: 4 },
  rejected: { kind: 'rejected', incarnation: 1, requestId: 2, error },
};
const EPOCH = 7;
const withWireError = (message: object) =>
  'error' in message ? { ...message, error: errorToWire(message.error as RucheError) } : message;
goldenFormat('raft-messages', {
  encode: () => mapValues<MemberMessage, Uint8Array>(raftMessages, (message) => encodeMessage(message, EPOCH)),
  decode: (parts) => mapValues(parts, (bytes) => withWireError(decodeMessage(bytes, 'a', 'b'))),
  expected: mapValues<MemberMessage, object>(raftMessages, (message) =>
    withWireError({ ...message, from: 'a', to: 'b', epoch: EPOCH }),
  ),
});

// RPC. The fields of all methods and messages are pinned by schemas.test.ts.

const hello: Hello = {
  channel: 'bulk',
  protocol: { newest: 2, oldest: 1 },
  featureLevel: { newest: 4, oldest: 3 },
  time: NOW,
  instance: '0123456789abcdef',
};
goldenValues('rpc-hello', { hello }, encodeHello, decodeHello);

goldenValues(
  'rpc-frames',
  mapValues(frameKinds, (kind) => ({
    kind,
    flags: kind === frameKinds.data ? END_MESSAGE : END_STREAM,
    stream: 258,
    body: sampleBytes(4),
  })),
  ({ kind, flags, stream, body }) => {
    const written: Uint8Array[] = [];
    const writer = new FrameWriter((bytes) => written.push(bytes));
    writer.header(kind, flags, stream, body.length);
    writer.bytes(body);
    writer.flush();
    return Buffer.concat(written);
  },
  (bytes) => {
    let frame: unknown;
    new FrameReader((kind, flags, stream, body) => {
      frame = { kind, flags, stream, body };
    }).push(bytes);
    return frame;
  },
);

goldenValues(
  'rpc-error',
  { error: errorToWire(error) },
  () => encodeError(error),
  (bytes) => errorToWire(decodeError(bytes)),
);

const statuses: AgentMessage = {
  kind: 'statuses',
  sessionId: 'session',
  batch: 1,
  statuses: [{ taskId, status: taskStatus }],
};
goldenValues('rpc-agent-message', { statuses }, encodeAgentMessage, decodeAgentMessage);

const fence = { epoch: 1, term: 2, index: 3 };
const sessionEnded: ManagerMessage = { kind: 'sessionEnded', reason: 'node removed', removed: true, fence };
goldenValues('rpc-manager-message', { sessionEnded }, encodeManagerMessage, decodeManagerMessage);

const endpoints: ManagerMessage = {
  kind: 'assignments',
  assignments: {
    ...{ kind: 'incremental', fence, tasks: [], removedTasks: [], templates: [], removedTemplates: [] },
    records: [
      {
        Kind: 'node',
        Network: networkId,
        ID: nodeId,
        Addresses: ['10.0.1.2/24'],
        DataPathAddr: '192.0.2.1',
        DataPathMTU: 1500,
      },
      {
        Kind: 'task',
        Network: networkId,
        ID: taskId,
        NodeID: nodeId,
        ServiceID: serviceId,
        Addresses: ['10.0.1.3/24'],
        Interface: 0,
        Slot: 1,
        IsServing: true,
        Container: '0123456789ab',
      },
      {
        Kind: 'service',
        Network: networkId,
        ID: serviceId,
        Names: ['web'],
        VirtualIPs: [],
        Balance: 'round-robin',
        Ports: [],
      },
    ],
    removedRecords: [`${networkId} task old`],
  },
};
goldenValues('rpc-compact-records', { endpoints }, encodeManagerMessage, (bytes) => decodeManagerMessage(bytes));

// Node state files

const head = { nodeId, bootId: 'boot', fence };
const assigned = {
  ID: taskId,
  ServiceID: serviceId,
  Slot: 1,
  NodeID: nodeId,
  SpecVersion: 1,
  DesiredState: 'running',
  Status: taskStatus,
} as const;
const templates = Array.from(store.list('template'), ({ Credentials: _notPersisted, ...template }) => template);
const agentRecord: AgentRecord = {
  ...head,
  tasks: [{ assigned, status: taskStatus, isAcknowledged: true }],
  templates,
};
goldenValues(
  'agent-state',
  { file: agentRecord },
  () => {
    const seed = sampleBytes(SEED_BYTES);
    return Buffer.concat([
      encodeStateHeader(seed),
      ...encodeBatch(seed, 1, [{ head, templates }, { tasks: [{ assigned, isAcknowledged: false }] }]),
      ...encodeBatch(seed, 2, [{ statuses: [[taskId, taskStatus]], acknowledged: [taskId] }]),
    ]);
  },
  (bytes) => decodeState(bytes).record,
);

const member: MemberFile = {
  nodeId,
  role: 'manager',
  advertiseHost: '192.0.2.1',
  advertisePort: 2377,
  listenHost: '0.0.0.0',
  listenPort: 2377,
  epoch: 1,
  engine: 'embedded',
  managers: [{ nodeId, address: '192.0.2.1:2377' }],
};
goldenFile('member-file', member, writeMember, readMember);

const keys: NodeKeys = {
  dataKey: sampleBytes(32),
  olderDataKeys: [sampleBytes(32, 32)],
  identity: { nodeId, certificate: 'certificate', privateKey: 'private key', rootCertificates: ['root'] },
  lock: { version: 1 },
};
goldenFile('key-file', keys, writeKeyFile, readKeyFile);

const unlockKey = `SWMKEY-1-${'A'.repeat(43)}`;
goldenFile(
  'key-file-locked',
  { ...keys, lock: { version: 1, unlockKey } },
  writeKeyFile,
  (path) => readKeyFile(path, unlockKey),
  /(?<="encrypted":")[^"]*/,
);

const backup = { clusterId: objects.cluster.ID, createdAt: TIMESTAMP };
goldenFormat('backup', {
  encode: async () => {
    const random = { bytes: sampleBytes } as Random; // `encryptBackup` only draws the salt.
    return {
      file: Buffer.concat(
        await Array.fromAsync(encryptBackup(backup, 'passphrase', Readable.from([sampleBytes(8)]), random)),
      ),
    };
  },
  decode: async (parts) => {
    const { chunks, ...header } = await openBackup(Readable.from(Object.values(parts)), 'passphrase');
    return { ...header, chunks: await Array.fromAsync(chunks) };
  },
  expected: { ...backup, chunks: [sampleBytes(8)] },
});

// Records of the embedded engine

const container: ContainerRecord = {
  version: 1,
  id: containerId,
  name: 'web.1',
  createdAt: TIMESTAMP,
  image: { id: 'sha256:aa', reference: 'nginx:1.27', layers: ['sha256:bb'], config: { Cmd: ['nginx'] } },
  create: { Image: 'nginx:1.27' },
  args: ['nginx'],
  env: ['PATH=/bin'],
  hostname: 'web',
  user: { uid: 0, gid: 0, additionalGids: [], home: '/root' },
  stopSignal: 'SIGTERM',
  mounts: [{ kind: 'tmpfs', target: '/run', options: ['nosuid'] }],
  log: { driver: 'json-file', maxSizeBytes: 1024, maxFiles: 2 },
  state: { kind: 'running', startedAt: TIMESTAMP, bootId: 'boot', pid: 42 },
};
goldenValues(
  'container-record',
  { container },
  (record) => Buffer.from(encodeRecord(record)),
  (bytes) => decodeRecord(bytes.toString(), containerId, 'container.json'),
);

const volume: VolumeRecord = {
  version: 1,
  name: 'data',
  createdAt: TIMESTAMP,
  labels: { tier: 'db' },
  options: {},
  owner: containerId,
};
goldenValues(
  'volume-record',
  { volume },
  (record) => Buffer.from(JSON.stringify(record)),
  (bytes) => decodeVolumeRecord(bytes.toString(), 'data', 'volume.json'),
);

for (const { name, format, value } of volumeFileSamples)
  goldenValues(
    name,
    { value },
    (stored) => Buffer.from(format.encode(stored)),
    (bytes) => format.decode(bytes.toString(), name),
  );
