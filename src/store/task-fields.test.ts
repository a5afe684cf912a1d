import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import type { ContainerId, NetworkId, NodeId, Task, TaskId, TaskInternal, TaskStatus } from '../model/index.ts';
import { decodeEntry, encodeEntry, Store, snapshotSlices } from './index.ts';

/*
 * The store rebuilds tasks field by field, with a fast path for tasks without rare fields. Each optional field is
 * therefore tested alone. The type check fails until a new field has a sample here.
 */

type OptionalFields<T> = { [K in keyof T as undefined extends T[K] ? K : never]-?: T[K] };

const nodeId = 'node1' as NodeId;
const Network = 'network1' as NetworkId;

const taskSamples: OptionalFields<Task> = {
  Name: 'web.1',
  Labels: { tier: 'front' },
  NodeID: nodeId,
  NetworksAttachments: [{ Network, Addresses: ['10.0.1.2/24'] }],
  GenericResources: [{ NamedResourceSpec: { Kind: 'gpu', Value: 'first' } }],
  JobIteration: { Index: 3 },
};

const statusSamples: OptionalFields<TaskStatus> = {
  Reason: 'moved',
  Err: 'exit 1',
  ErrReason: 'exit',
  ContainerStatus: { ContainerID: 'container1' as ContainerId, PID: 7, ExitCode: 1 },
  PortStatus: { Ports: [{ TargetPort: 80 }] },
  IsFailing: true,
  Probes: { Readiness: { State: 'failing', Message: 'HTTP status 503' } },
};

const internalSamples: OptionalFields<TaskInternal> = {
  RanSince: 1,
  FirstUnreadyAt: 6,
  ReadyAgainAt: 7,
  IsPrimary: true,
  LastUnreadyAt: 8,
  StartAt: 2,
  StartAfter: 'task0' as TaskId,
  StartBy: 3,
  HasSlot: true,
  LeaveBy: 4,
  StoppingSince: 9,
  MoveTo: nodeId,
  Attachment: { Network, ContainerID: 'container1' },
  ByUpdate: true,
  IsRestart: true,
  CreatedAt: 5,
  Volumes: [{ ID: 'volume-record1', Name: 'data', Generation: 1, State: 'marked', IsRequired: true }],
  Hostname: '0123456789ab',
  LeaseGrant: 'grant1',
  HasStandby: true,
  Preparation: { State: 'fetching', SpecVersion: 2, Since: 10, NodeID: nodeId },
  IsPlanned: true,
  AwaitsCallers: true,
  VolumeNotice: {
    Kind: 'moved',
    ServiceName: 'web',
    NodeID: nodeId,
    Hostname: 'a',
    Volumes: ['data'],
    Message: 'moved',
  },
};

interface Sample {
  readonly name: string;
  readonly fields: { readonly Status?: object; readonly Internal?: object };
}

const eachField = (samples: object, nest: (field: object) => object): Sample[] =>
  Object.entries(samples).map(([name, value]) => ({ name, fields: nest({ [name]: value }) }));

const samples = [
  ...eachField(taskSamples, (field) => field),
  ...eachField(statusSamples, (Status) => ({ Status })),
  // A status with a container takes another path through the store.
  ...eachField(statusSamples, (field) => ({ Status: { ContainerStatus: statusSamples.ContainerStatus, ...field } })),
  ...eachField(internalSamples, (Internal) => ({ Internal })),
];

test.each(samples)('the task field $name survives an entry, a snapshot and an assignment', async ({ fields }) => {
  const store = cluster({ nodes: [{}], services: [{}], tasks: [{}] });
  const [plain = expect.unreachable('no task')] = store.list('task');
  const stored = (from: Store) => from.get('task', plain.ID) ?? expect.unreachable('no task');
  const Status = { ...plain.Status, ...fields.Status };
  const task = { ...plain, ...fields, Status, Internal: { ...plain.Internal, ...fields.Internal } };
  const transactions = [{ preconditions: [], changes: [put('task', task)] }];
  store.apply(store.index + 1, decodeEntry(encodeEntry({ version: 1, epoch: 1, storeTime: 0, transactions })));
  expect(stored(store)).toMatchObject(fields);

  const restored = new Store();
  await restored.restore(Readable.from(snapshotSlices(store.capture())));
  expect(stored(restored)).toMatchObject(fields);

  const placements = [{ taskId: task.ID, revision: store.index, nodeId }];
  write(store, [{ kind: 'assign', table: 'task', message: 'assigned', at: 0, placements }]);
  // An assignment replaces the status.
  expect(stored(store)).toMatchObject({ ...fields, Status: { State: 'assigned' } });
});
