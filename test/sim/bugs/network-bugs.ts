import { isTerminal, type Network, type Service, type Task } from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { beginningWithTasks, deciding, seeingTasks, writing, writingServices, writingTasks } from './changed-loop.ts';

/** One in so many decisions is hit where a bug hits some only. */
const SOME = 1 / 10;

/** Another live task in the first network of this one. */
function neighbourOf(task: Task, view: View): Task | undefined {
  const [own] = task.NetworksAttachments ?? [];
  for (const other of view.list('task'))
    if (
      other.ID !== task.ID &&
      !isTerminal(other.Status.State) &&
      other.NetworksAttachments?.[0]?.Network === own?.Network
    )
      return other;
  return undefined;
}

function otherService(service: Service, view: View, has: (other: Service) => boolean): Service | undefined {
  for (const other of view.list('service')) if (other.ID !== service.ID && has(other)) return other;
  return undefined;
}

function withoutAddresses({ NetworksAttachments: _, ...task }: Task): Task {
  return task;
}

/** Bugs of what the cluster gives out. */
export const networkBugs: readonly Bug[] = [
  {
    name: 'reused-address',
    about: 'now and then a task gets an address that another has',
    seams: (random) => ({
      loops: writingTasks((task, view) => {
        const isNew =
          view.get('task', task.ID)?.NetworksAttachments === undefined && task.NetworksAttachments !== undefined;
        const other = isNew && happens(random, SOME) ? neighbourOf(task, view) : undefined;
        return other?.NetworksAttachments === undefined
          ? task
          : { ...task, NetworksAttachments: other.NetworksAttachments };
      }),
    }),
  },
  {
    name: 'unattached-task',
    about: 'now and then a task goes on without its addresses',
    seams: (random) => ({
      loops: writingTasks((task) => {
        if (task.NetworksAttachments === undefined || !happens(random, SOME)) return task;
        const { NetworksAttachments: _, ...bare } = task;
        return bare;
      }),
    }),
  },
  {
    name: 'double-vip',
    about: 'a service gets the virtual address of another',
    seams: (random) => ({
      loops: writingServices((service, view) => {
        const [ip] = service.Endpoint?.VirtualIPs ?? [];
        const twin = otherService(
          service,
          view,
          ({ Endpoint }) => Endpoint?.VirtualIPs?.[0]?.NetworkID === ip?.NetworkID,
        );
        if (ip === undefined || twin?.Endpoint?.VirtualIPs === undefined || !happens(random, SOME)) return service;
        return { ...service, Endpoint: { ...service.Endpoint, VirtualIPs: twin.Endpoint.VirtualIPs } };
      }),
    }),
  },
  {
    name: 'double-port',
    about: 'a service gets the port of another',
    seams: (random) => ({
      loops: writingServices((service, view) => {
        const twin = otherService(service, view, ({ Endpoint }) => (Endpoint?.Ports?.length ?? 0) > 0);
        if (service.Endpoint?.Ports === undefined || twin?.Endpoint?.Ports === undefined || !happens(random, SOME))
          return service;
        return { ...service, Endpoint: { ...service.Endpoint, Ports: twin.Endpoint.Ports } };
      }),
    }),
  },
  {
    name: 'shared-subnet',
    about: 'a network gets subnet and VXLAN id of another',
    seams: () => ({
      loops: writing((one, view) => {
        if (one.kind !== 'put' || one.table !== 'network' || one.object.Allocated === undefined) return one;
        const other = [...view.list('network')].find(
          ({ ID, Allocated }) => ID !== one.object.ID && Allocated !== undefined,
        );
        return other?.Allocated === undefined ? one : { ...one, object: { ...one.object, Allocated: other.Allocated } };
      }),
    }),
  },
  {
    name: 'reused-vxlan-id',
    about: 'a network gets the VXLAN ids of the one that was removed last',
    seed: 23,
    seams: () => {
      const known = new Map<string, Network['Allocated']>();
      const optionsOfLastGone = (view: View) =>
        [...known].findLast(([id]) => view.get('network', id) === undefined)?.[1]?.Options;
      return {
        loops: writing((one, view) => {
          if (one.kind !== 'put' || one.table !== 'network' || one.object.Allocated === undefined) return one;
          const isNew = view.get('network', one.object.ID)?.Allocated === undefined;
          const Options = isNew ? optionsOfLastGone(view) : undefined;
          const Allocated = Options === undefined ? one.object.Allocated : { ...one.object.Allocated, Options };
          known.set(one.object.ID, Allocated);
          return { ...one, object: { ...one.object, Allocated } };
        }),
      };
    },
  },
  {
    name: 'forgotten-release',
    about: 'the addresses of tasks that are deleted are never given again',
    seed: 21,
    seams: () => ({
      loops: deciding((transactions, view) =>
        transactions.map((transaction): Transaction => {
          const gone = transaction.changes.flatMap((one) =>
            one.kind === 'remove' && one.table === 'task' ? (view.get('task', one.id)?.NetworksAttachments ?? []) : [],
          );
          const more = gone.flatMap(({ Network: id, Addresses }): Change[] => {
            const network = view.get('network', id);
            if (network === undefined) return [];
            const old = network.Internal.Resting ?? [];
            const Resting = [...old, ...Addresses.map((Address) => ({ Address, Until: Number.MAX_SAFE_INTEGER }))];
            return [
              { kind: 'put', table: 'network', object: { ...network, Internal: { ...network.Internal, Resting } } },
            ];
          });
          return more.length === 0 ? transaction : { ...transaction, changes: [...transaction.changes, ...more] };
        }),
      ),
    }),
  },
  {
    name: 'restless-addresses',
    about: 'an address that was given back goes to the next at once',
    seed: 6,
    seams: () => ({
      loops: seeingTasks((task) => (isTerminal(task.Status.State) ? withoutAddresses(task) : task)),
    }),
  },
  {
    name: 'forgetful-leader',
    about: 'a new leader does not find the addresses that were given before it',
    seams: () => ({ loops: beginningWithTasks(withoutAddresses) }),
  },
  {
    name: 'forgotten-vip',
    about: 'services get no virtual addresses',
    seams: () => ({
      loops: writingServices((service) => {
        if (service.Endpoint?.VirtualIPs === undefined) return service;
        const { VirtualIPs: _ips, ...Endpoint } = service.Endpoint;
        return { ...service, Endpoint };
      }),
    }),
  },
  {
    name: 'bare-nodes',
    about: 'nodes get no addresses of their own',
    seams: () => ({
      loops: deciding((transactions) =>
        transactions.filter(({ changes }) => !changes.some((one) => one.kind === 'put' && one.table === 'node')),
      ),
    }),
  },
];
