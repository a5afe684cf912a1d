import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type PublishedPortRecord,
  type ServiceId,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { stripPrefixLength } from '../plan/names.ts';
import { Zone } from './zone.ts';

/** A task's endpoints, sorted by interface index. */
type Endpoints = readonly TaskInNetwork[];

/** A local task that sends queries. */
export interface DnsClient {
  /** The zones of the task's networks. If several zones have a name, the first one wins. */
  readonly zones: readonly Zone[];
  readonly stack?: string | undefined;
  /** See `TaskInNetwork.NameServers`. */
  readonly nameServers?: readonly string[] | undefined;
  /** The task's own records, if they have `ResolvesToSelf`. */
  readonly self?: Endpoints | undefined;
}

/** The DNS records for a node's tasks. A task can resolve only the services and tasks on its own networks. */
export class DnsRecords {
  readonly #nodeId: NodeId;
  readonly #records = new Map<string, EndpointRecord>();
  readonly #zones = new Map<NetworkId, Zone>();
  /** The endpoints of this node's tasks, which are the DNS clients. */
  readonly #localEndpoints = new Map<TaskId, Endpoints>();
  /** The stacks of the local tasks whose service has been removed. While they stop, their stack's names still come first. */
  readonly #formerStacks = new Map<TaskId, string>();
  readonly #byAddress = new Map<string, Endpoints>();
  /** Published ports arrive only in a service's ingress record, but SRV queries on all its networks need them. */
  readonly #ports = new Map<ServiceId, readonly PublishedPortRecord[]>();

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** Applies an update. Removals go first, because an address may already have a new owner. */
  update(removed: Iterable<string>, changed: Iterable<EndpointRecord>): void {
    for (const key of removed) {
      this.#updateFormerStacks(this.#records.get(key));
      this.#delete(key);
    }
    for (const record of changed) {
      const key = endpointRecordKey(record);
      this.#delete(key);
      this.#records.set(key, record);
      this.#apply(record, true);
    }
  }

  /** Returns the local task that has this address. */
  clientAt(address: string): DnsClient | undefined {
    const endpoints = this.#byAddress.get(address);
    const [first] = endpoints ?? [];
    if (endpoints === undefined || first === undefined) return undefined;
    const zones: Zone[] = [];
    let stack: string | undefined;
    for (const { Network } of endpoints) {
      const zone = this.#zones.get(Network);
      if (zone === undefined) continue;
      zones.push(zone);
      stack ??= zone.stackOf(first.ServiceID);
    }
    return {
      zones: zones.sort(Zone.compare),
      stack: stack ?? this.#formerStacks.get(first.ID),
      nameServers: first.NameServers,
      self: first.ResolvesToSelf && endpoints,
    };
  }

  portsOf(service: ServiceId): readonly PublishedPortRecord[] {
    return this.#ports.get(service) ?? [];
  }

  #updateFormerStacks(removed: EndpointRecord | undefined): void {
    if (removed?.Kind === 'task' && this.#localEndpoints.get(removed.ID)?.length === 1)
      this.#formerStacks.delete(removed.ID);
    if (removed?.Kind !== 'service' || removed.Stack === undefined) return;
    for (const [id, [endpoint]] of this.#localEndpoints)
      if (endpoint?.ServiceID === removed.ID) this.#formerStacks.set(id, removed.Stack);
  }

  #delete(key: string): void {
    const record = this.#records.get(key);
    if (record === undefined) return;
    this.#records.delete(key);
    this.#apply(record, false);
  }

  #apply(record: EndpointRecord, isPresent: boolean): void {
    const zone = this.#zones.get(record.Network) ?? new Zone();
    this.#zones.set(record.Network, zone);
    switch (record.Kind) {
      case 'network':
        zone.setNetwork(isPresent ? record : undefined);
        break;
      case 'service':
        zone.setService(record.ID, isPresent ? record : undefined);
        if (record.Ports.length === 0) break;
        if (isPresent) this.#ports.set(record.ID, record.Ports);
        else this.#ports.delete(record.ID);
        break;
      case 'task':
        zone.setTask(record.ID, isPresent ? record : undefined);
        if (record.NodeID === this.#nodeId) this.#updateLocalEndpoint(record, isPresent);
        break;
      case 'node':
        break;
    }
    if (zone.isEmpty) this.#zones.delete(record.Network);
  }

  #updateLocalEndpoint(record: TaskInNetwork, isPresent: boolean): void {
    const before = this.#localEndpoints.get(record.ID) ?? [];
    const others = before.filter(({ Network }) => Network !== record.Network);
    const endpoints = isPresent ? [...others, record].sort((a, b) => a.Interface - b.Interface) : others;
    if (endpoints.length > 0) this.#localEndpoints.set(record.ID, endpoints);
    else this.#localEndpoints.delete(record.ID);
    for (const address of record.Addresses) this.#byAddress.delete(stripPrefixLength(address));
    for (const { Addresses } of endpoints)
      for (const address of Addresses) this.#byAddress.set(stripPrefixLength(address), endpoints);
  }
}
