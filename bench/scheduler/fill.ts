import { PENDING_MESSAGE } from '../../src/control/replicas/tasks/index.ts';
import {
  type ContainerId,
  type Network,
  type NetworkId,
  type NodeId,
  newId,
  type ServiceId,
  type ServiceSpec,
  type TaskId,
  type TaskStatus,
  timestamp,
} from '../../src/model/index.ts';
import { type Change, MAX_CHANGES, Store, type Transaction } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterObject, nodeObject, put, serviceObject } from '../../test/support/store/fixtures.ts';
import { CodecLog } from './codec-log.ts';

/** The number of values of the `zone` label, which is assigned to nodes round-robin. */
const ZONES = 4;

export interface Population {
  readonly nodes: number;
  readonly tasks: number;
  readonly services: number;
  readonly spec?: Partial<ServiceSpec>;
  /** `pending` tasks have no node. `running` tasks are spread over the nodes round-robin. */
  readonly state: 'pending' | 'running';
  /** Gives each task a container status, as agents report it, and an address on one network. */
  readonly withRuntimeState?: boolean;
}

/**
 * Builds a deterministic store with the given population. It is written through the log codec, so its objects match
 * those on a real manager.
 */
export function populateStore({ nodes, tasks, services, spec, state, withRuntimeState }: Population): CodecLog {
  const random = new SeededRandom(1);
  const log = new CodecLog(new Store());
  log.storeTime = Date.UTC(2026, 0, 1);
  write(log, [{ kind: 'put', table: 'cluster', object: clusterObject() }]);
  const nodeIds = Array.from({ length: nodes }, () => newId(random) as NodeId);
  const nodeLabels = (at: number) => ({ zone: `zone${at % ZONES}`, rack: `rack${at % (ZONES * 8)}` });
  writeAll(log, nodes, (at) =>
    put('node', nodeObject({ id: nodeIds[at] ?? '', labels: nodeLabels(at), nanoCpus: 1e13, memoryBytes: 2 ** 50 })),
  );
  const serviceIds = Array.from({ length: services }, () => newId(random) as ServiceId);
  const network = newId(random) as NetworkId;
  if (withRuntimeState === true) write(log, [{ kind: 'put', table: 'network', object: networkObject(network) }]);
  const replicas = Math.ceil(tasks / services);
  writeAll(log, services, (at) =>
    put('service', serviceObject({ id: serviceIds[at] ?? '', name: `web${at}`, replicas, spec: withTemplate(spec) })),
  );
  const CreatedAt = timestamp(log.storeTime);
  const Message = state === 'pending' ? PENDING_MESSAGE : 'started';
  writeAll(log, tasks, (at) => {
    const service = log.store.get('service', serviceIds[at % services] ?? '');
    const node = state === 'running' ? nodeIds[at % nodes] : undefined;
    return put('task', {
      ID: newId(random) as TaskId,
      Version: { Index: 0 },
      CreatedAt,
      UpdatedAt: CreatedAt,
      ServiceID: serviceIds[at % services] as ServiceId,
      Slot: Math.floor(at / services) + 1,
      ...(node === undefined ? {} : { NodeID: node }),
      Status: {
        Timestamp: CreatedAt,
        State: state,
        Message,
        ...(withRuntimeState === true ? containerStatus(random) : {}),
      },
      DesiredState: 'running',
      ...(withRuntimeState === true ? { NetworksAttachments: [attachment(network, at)] } : {}),
      Internal: { Revision: 0, SpecVersion: service?.Internal.SpecVersion ?? 0, AppliedAt: log.storeTime },
    });
  });
  return log;
}

function containerStatus(random: SeededRandom): Pick<TaskStatus, 'ContainerStatus'> {
  const id = Array.from(random.bytes(32), (byte) => byte.toString(16).padStart(2, '0')).join('');
  return { ContainerStatus: { ContainerID: id as ContainerId, PID: 2 + random.below(4_000_000), ExitCode: 0 } };
}

function networkObject(ID: NetworkId): Network {
  const at = timestamp(0);
  const IPAM = { Driver: 'default', Config: [{ Subnet: '10.0.0.0/8', Gateway: '10.0.0.1' }] };
  return {
    ID,
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
    Spec: { Name: 'net', Driver: 'overlay' },
    Allocated: { IPAM },
    Internal: { Revision: 0 },
  };
}

function attachment(Network: NetworkId, at: number) {
  // Skip the first addresses, which are reserved for the network.
  const number = at + 256;
  const address = `10.${(number >> 16) & 255}.${(number >> 8) & 255}.${number & 255}/8`;
  return { Network, Addresses: [address] };
}

function withTemplate(spec: Partial<ServiceSpec> = {}): Partial<ServiceSpec> {
  return { ...spec, TaskTemplate: { ContainerSpec: { Image: 'busybox:1.36' }, ...spec.TaskTemplate } };
}

function writeAll(log: CodecLog, count: number, change: (at: number) => Change): void {
  for (let from = 0; from < count; from += MAX_CHANGES) {
    const changes = Array.from({ length: Math.min(MAX_CHANGES, count - from) }, (_, at) => change(from + at));
    write(log, changes);
  }
}

function write(log: CodecLog, changes: readonly Change[]): void {
  const transaction: Transaction = { preconditions: [], changes };
  log.commit([transaction]);
}
