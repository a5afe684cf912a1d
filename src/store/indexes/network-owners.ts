import { isTerminal, type NetworkId, type Node, type Service, type Task } from '../../model/index.ts';

/** The numbers of objects that have an address in a network. Tasks that have terminated are not included. */
export interface AddressOwners {
  readonly tasks: number;
  readonly services: number;
  readonly nodes: number;
}

type Attachments = ReadonlyArray<{ readonly Network: NetworkId }>;

const none: Attachments = [];
const noOwners: AddressOwners = { tasks: 0, services: 0, nodes: 0 };

/** Counts the owners of addresses in each network incrementally. */
export class NetworkOwners {
  readonly #owners = new Map<NetworkId, { -readonly [Kind in keyof AddressOwners]: number }>();

  of(id: NetworkId): AddressOwners {
    return { ...(this.#owners.get(id) ?? noOwners) };
  }

  replaceTask(before: Task | undefined, after: Task | undefined): void {
    this.#replace('tasks', taskAttachments(before), taskAttachments(after));
  }

  replaceService(before: Service | undefined, after: Service | undefined): void {
    if (before?.Endpoint !== after?.Endpoint) this.#replace('services', vipNetworks(before), vipNetworks(after));
  }

  replaceNode(before: Node | undefined, after: Node | undefined): void {
    this.#replace('nodes', before?.Internal.Attachments ?? none, after?.Internal.Attachments ?? none);
  }

  #replace(kind: keyof AddressOwners, before: Attachments, after: Attachments): void {
    if (before === after) return;
    // Most writes keep the start of the list.
    let same = 0;
    while (same < before.length && before[same]?.Network === after[same]?.Network) same++;
    for (const { Network } of after.slice(same)) this.#add(kind, Network, 1);
    for (const { Network } of before.slice(same)) this.#add(kind, Network, -1);
  }

  #add(kind: keyof AddressOwners, id: NetworkId, delta: 1 | -1): void {
    const owners = this.#owners.get(id) ?? { ...noOwners };
    owners[kind] += delta;
    if (owners.tasks + owners.services + owners.nodes === 0) this.#owners.delete(id);
    else this.#owners.set(id, owners);
  }
}

function taskAttachments(task: Task | undefined): Attachments {
  return task?.NetworksAttachments === undefined || isTerminal(task.Status.State) ? none : task.NetworksAttachments;
}

/** A service has one VIP for each IP family of a network. */
function vipNetworks(service: Service | undefined): Attachments {
  const ids = new Set(service?.Endpoint?.VirtualIPs?.map(({ NetworkID }) => NetworkID));
  return Array.from(ids, (Network) => ({ Network }));
}
