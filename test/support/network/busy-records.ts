import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type ServiceId,
  type TaskId,
} from '../../../src/model/index.ts';
import { buildDesiredState, taskNamespace } from '../../../src/network/plan/build-desired-state.ts';
import type { DesiredNetworks } from '../../../src/network/plan/desired-state.ts';

const NETWORKS = [
  { Network: 'ingress' as NetworkId, prefix: 64, Ingress: true },
  { Network: 'backend' as NetworkId, prefix: 96, Ingress: false },
];
const SELF = 'node0' as NodeId;
const TASKS_PER_SERVICE = 10;
const REMOTE_NODES = 10;
const NO_ALLOCATIONS = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };

export interface BusyRecordsOptions {
  /** The prefix of the node's namespaces. */
  readonly owner: string;
  /** The number of tasks on this node. They all belong to the first service. */
  readonly localTasks: number;
  /** The number of services. Each has a published port and 10 tasks on other nodes. */
  readonly services: number;
}

/** The records of a busy node whose services are all on one overlay network and on the ingress network. */
export class BusyRecords {
  readonly #records = new Map<string, EndpointRecord>();
  readonly #options: BusyRecordsOptions;

  constructor(options: BusyRecordsOptions) {
    this.#options = options;
    for (const [index, { Network, prefix, Ingress }] of NETWORKS.entries()) {
      const settings = { VxlanID: 4096 + index, DataPathPort: 4789, Subnets: [address(prefix, 0)], Internal: false };
      this.#put({ Kind: 'network', Network, Name: Network, Ingress, ...settings });
      for (let node = 0; node <= REMOTE_NODES; node++) {
        const [ID, DataPathAddr] = [`node${node}` as NodeId, `127.0.0.${node + 1}`];
        this.#put({ Kind: 'node', Network, ID, Addresses: [address(prefix, node + 1)], DataPathAddr });
      }
      for (let service = 0; service < options.services; service++) {
        const port = { Protocol: 'tcp', PublishedPort: 10_000 + service, TargetPort: 80, Mode: 'keep' } as const;
        const [ID, VirtualIPs] = [`service${service}` as ServiceId, [address(prefix, 0x100 + service)]];
        this.#put({
          Kind: 'service',
          Network,
          ID,
          Names: [ID],
          VirtualIPs,
          Balance: 'round-robin',
          Ports: Ingress ? [port] : [],
        });
      }
    }
    const remoteTasks = options.services * TASKS_PER_SERVICE;
    for (let task = 0; task < options.localTasks + remoteTasks; task++) this.setTask(task, 'serving');
  }

  /** Sets the state of a task. Local tasks are numbered from 0, and remote tasks follow them. */
  setTask(number: number, state: 'serving' | 'draining' | 'removed'): void {
    const remote = number - this.#options.localTasks;
    const NodeID = remote < 0 ? SELF : (`node${1 + (remote % REMOTE_NODES)}` as NodeId);
    const ServiceID = `service${remote < 0 ? 0 : Math.floor(remote / TASKS_PER_SERVICE)}` as ServiceId;
    for (const [Interface, { Network, prefix }] of NETWORKS.entries()) {
      const [ID, Addresses] = [`task${number}` as TaskId, [address(prefix, 0x1_0000 + number)]];
      const IsServing = state === 'serving';
      const record = {
        Kind: 'task',
        Network,
        ID,
        NodeID,
        ServiceID,
        Addresses,
        Interface,
        Slot: number,
        IsServing,
      } as const;
      if (state === 'removed') this.#records.delete(endpointRecordKey(record));
      else this.#put(record);
    }
  }

  /** Returns the namespaces of the local tasks, in the order of their numbers. */
  get namespaces(): readonly string[] {
    const { owner, localTasks } = this.#options;
    return Array.from({ length: localTasks }, (_, number) => taskNamespace(owner, `task${number}`));
  }

  desired(): DesiredNetworks {
    return buildDesiredState(this.#records.values(), { owner: this.#options.owner, nodeId: SELF }, NO_ALLOCATIONS);
  }

  #put(record: EndpointRecord): void {
    this.#records.set(endpointRecordKey(record), record);
  }
}

/** Returns the nth address of the subnet `10.PREFIX.0.0/12`. */
function address(prefix: number, n: number): string {
  return `10.${prefix + (n >>> 16)}.${(n >>> 8) & 0xff}.${n & 0xff}/12`;
}
