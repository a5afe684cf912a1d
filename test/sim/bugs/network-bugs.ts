import { isTerminal, type Network, type Service, type Task } from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import {
  mapReadTasks,
  mapTasksAtStart,
  mapTransactions,
  mapWrites,
  mapWrittenServices,
  mapWrittenTasks,
} from './loop-wrappers.ts';

/** Probability that an intermittent bug affects a decision. */
const BUG_PROBABILITY = 1 / 10;

/** Finds another live task whose first network is the same as this task's. */
function findNeighbor(task: Task, view: View): Task | undefined {
  const [attachment] = task.NetworksAttachments ?? [];
  for (const other of view.list('task'))
    if (
      other.ID !== task.ID &&
      !isTerminal(other.Status.State) &&
      other.NetworksAttachments?.[0]?.Network === attachment?.Network
    )
      return other;
  return undefined;
}

function findOtherService(service: Service, view: View, predicate: (other: Service) => boolean): Service | undefined {
  for (const other of view.list('service')) if (other.ID !== service.ID && predicate(other)) return other;
  return undefined;
}

function withoutAddresses({ NetworksAttachments: _, ...task }: Task): Task {
  return task;
}

/** Bugs in the allocation of addresses, ports, subnets and VXLAN IDs. */
export const networkBugs: readonly Bug[] = [
  {
    name: 'reused-address',
    description: "a task occasionally gets another task's address",
    seams: (random) => ({
      loops: mapWrittenTasks((task, view) => {
        const isNew =
          view.get('task', task.ID)?.NetworksAttachments === undefined && task.NetworksAttachments !== undefined;
        const other = isNew && withProbability(random, BUG_PROBABILITY) ? findNeighbor(task, view) : undefined;
        return other?.NetworksAttachments === undefined
          ? task
          : { ...task, NetworksAttachments: other.NetworksAttachments };
      }),
    }),
  },
  {
    name: 'unattached-task',
    description: 'a task is occasionally written without its addresses',
    seams: (random) => ({
      loops: mapWrittenTasks((task) => {
        if (task.NetworksAttachments === undefined || !withProbability(random, BUG_PROBABILITY)) return task;
        const { NetworksAttachments: _, ...unattached } = task;
        return unattached;
      }),
    }),
  },
  {
    name: 'double-vip',
    description: "a service gets another service's VIP",
    seams: (random) => ({
      loops: mapWrittenServices((service, view) => {
        const [ip] = service.Endpoint?.VirtualIPs ?? [];
        const victim = findOtherService(
          service,
          view,
          ({ Endpoint }) => Endpoint?.VirtualIPs?.[0]?.NetworkID === ip?.NetworkID,
        );
        if (ip === undefined || victim?.Endpoint?.VirtualIPs === undefined || !withProbability(random, BUG_PROBABILITY))
          return service;
        return { ...service, Endpoint: { ...service.Endpoint, VirtualIPs: victim.Endpoint.VirtualIPs } };
      }),
    }),
  },
  {
    name: 'double-port',
    description: "a service gets another service's published port",
    seams: (random) => ({
      loops: mapWrittenServices((service, view) => {
        const victim = findOtherService(service, view, ({ Endpoint }) => (Endpoint?.Ports?.length ?? 0) > 0);
        if (
          service.Endpoint?.Ports === undefined ||
          victim?.Endpoint?.Ports === undefined ||
          !withProbability(random, BUG_PROBABILITY)
        )
          return service;
        return { ...service, Endpoint: { ...service.Endpoint, Ports: victim.Endpoint.Ports } };
      }),
    }),
  },
  {
    name: 'shared-subnet',
    description: "a network gets another network's subnet and VXLAN ID",
    seams: () => ({
      loops: mapWrites((change, view) => {
        if (change.kind !== 'put' || change.table !== 'network' || change.object.Allocated === undefined) return change;
        const other = [...view.list('network')].find(
          ({ ID, Allocated }) => ID !== change.object.ID && Allocated !== undefined,
        );
        return other?.Allocated === undefined
          ? change
          : { ...change, object: { ...change.object, Allocated: other.Allocated } };
      }),
    }),
  },
  {
    name: 'reused-vxlan-id',
    description: 'a new network gets the VXLAN IDs of the most recently removed network',
    seed: 23,
    seams: () => {
      const allocations = new Map<string, Network['Allocated']>();
      const lastRemovedOptions = (view: View) =>
        [...allocations].findLast(([id]) => view.get('network', id) === undefined)?.[1]?.Options;
      return {
        loops: mapWrites((change, view) => {
          if (change.kind !== 'put' || change.table !== 'network' || change.object.Allocated === undefined)
            return change;
          const isNew = view.get('network', change.object.ID)?.Allocated === undefined;
          const Options = isNew ? lastRemovedOptions(view) : undefined;
          const Allocated = Options === undefined ? change.object.Allocated : { ...change.object.Allocated, Options };
          allocations.set(change.object.ID, Allocated);
          return { ...change, object: { ...change.object, Allocated } };
        }),
      };
    },
  },
  {
    name: 'forgotten-release',
    description: 'the addresses of deleted tasks are never reused',
    seed: 21,
    seams: () => ({
      loops: mapTransactions((transactions, view) =>
        transactions.map((transaction): Transaction => {
          const released = transaction.changes.flatMap((change) =>
            change.kind === 'remove' && change.table === 'task'
              ? (view.get('task', change.id)?.NetworksAttachments ?? [])
              : [],
          );
          const extraChanges = released.flatMap(({ Network: id, Addresses }): Change[] => {
            const network = view.get('network', id);
            if (network === undefined) return [];
            const old = network.Internal.Cooldowns ?? [];
            const Cooldowns = [...old, ...Addresses.map((Address) => ({ Address, Until: Number.MAX_SAFE_INTEGER }))];
            return [
              { kind: 'put', table: 'network', object: { ...network, Internal: { ...network.Internal, Cooldowns } } },
            ];
          });
          return extraChanges.length === 0
            ? transaction
            : { ...transaction, changes: [...transaction.changes, ...extraChanges] };
        }),
      ),
    }),
  },
  {
    name: 'skipped-address-cooldown',
    description: 'a released address is reused without a cooldown',
    seed: 6,
    seams: () => ({
      loops: mapReadTasks((task) => (isTerminal(task.Status.State) ? withoutAddresses(task) : task)),
    }),
  },
  {
    name: 'allocations-not-restored',
    description: 'a new leader does not restore existing address allocations',
    seams: () => ({ loops: mapTasksAtStart(withoutAddresses) }),
  },
  {
    name: 'forgotten-vip',
    description: 'services get no VIPs',
    seams: () => ({
      loops: mapWrittenServices((service) => {
        if (service.Endpoint?.VirtualIPs === undefined) return service;
        const { VirtualIPs: _ips, ...Endpoint } = service.Endpoint;
        return { ...service, Endpoint };
      }),
    }),
  },
  {
    name: 'unattached-nodes',
    description: 'nodes get no network attachments',
    seams: () => ({
      loops: mapTransactions((transactions) =>
        transactions.filter(
          ({ changes }) => !changes.some((change) => change.kind === 'put' && change.table === 'node'),
        ),
      ),
    }),
  },
];
