import assert from 'node:assert';
import {
  type EndpointRecord,
  endpointRecordKey,
  type HttpRoute,
  httpRoutes,
  type NetworkId,
  type NodeId,
  type ProxySettings,
  type RouteTarget,
  type ServiceId,
  type TaskId,
} from '../../../src/model/index.ts';

const Network = 'ingress' as NetworkId;
export const NODE_ID = 'node1' as NodeId;

/** Returns labels for one route. The keys of `options` follow `ruche.http.`. */
export function routeLabels(options: Readonly<Record<string, string | number>>): Record<string, string> {
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [`ruche.http.${name}`, String(value)]));
}

/** The endpoint records of an ingress node, as its manager would send them. */
export class IngressRecords {
  readonly map = new Map<string, EndpointRecord>();

  constructor(settings: Partial<ProxySettings> = {}) {
    this.configure(settings);
    this.setRunsProxy(true);
  }

  configure(settings: Partial<ProxySettings>): void {
    const proxy = { HttpPort: 80, HttpsPort: 443, TrustedProxies: [], ProxyProtocol: false, ...settings };
    const network = { Name: 'ingress', VxlanID: 4096, DataPathPort: 4789, Subnets: [], Internal: false, Ingress: true };
    this.#put({ Kind: 'network', Network, ...network, Proxy: proxy });
  }

  setRunsProxy(RunsProxy: boolean): void {
    this.#put({ Kind: 'node', Network, ID: NODE_ID, Addresses: [], DataPathAddr: '', ...(RunsProxy && { RunsProxy }) });
  }

  putNode(id: string, address: string): void {
    this.#put({
      Kind: 'node',
      Network,
      ID: id as NodeId,
      Addresses: [`${address}/8`],
      DataPathAddr: '',
      RunsProxy: true,
    });
  }

  /** @param corruption Fields that replace those of each route, without validation. */
  putService(
    id: string,
    options: Parameters<typeof routeLabels>[0],
    Stack = 'shop',
    corruption: Partial<HttpRoute> = {},
  ) {
    const Routes = httpRoutes(routeLabels(options)).map((route) => ({ ...route, ...corruption }));
    const fields = { Names: [id], VirtualIPs: [], Balance: 'round-robin', Ports: [] } as const;
    this.#put({ Kind: 'service', Network, ID: id as ServiceId, ...fields, Stack, Routes });
  }

  putTask(
    id: string,
    service: string,
    address: string,
    IsServing = true,
    Targets?: readonly RouteTarget[],
    node: string = NODE_ID,
  ): void {
    const http = Targets && { Http: { Targets, Ports: [] } };
    const ids = { ID: id as TaskId, NodeID: node as NodeId, ServiceID: service as ServiceId };
    this.#put({
      Kind: 'task',
      Network,
      ...ids,
      Addresses: [`${address}/8`],
      Interface: 0,
      Slot: 1,
      IsServing,
      ...http,
    });
  }

  /** Sets whether a planned change is replacing a task of the service, or a dependency. */
  setChanging(
    service: string,
    isChanging: boolean,
    field: 'AwaitsReplacement' | 'AwaitsDependency' = 'AwaitsReplacement',
  ): void {
    const record = this.map.get(endpointRecordKey({ Kind: 'service', Network, ID: service as ServiceId }));
    assert(record?.Kind === 'service');
    const { [field]: _before, ...others } = record;
    this.#put({ ...others, ...(isChanging && { [field]: true }) });
  }

  /** Adds or changes a task of one version, which serves the route without a name. */
  putVersion(id: string, service: string, Port: number, Version: number, IsServing = true): void {
    this.putTask(id, service, '127.0.0.1', IsServing);
    const record = this.map.get(endpointRecordKey({ Kind: 'task', Network, ID: id as TaskId }));
    assert(record?.Kind === 'task');
    this.#put({ ...record, Http: { Targets: [{ Name: '', Port, Protocol: 'http' }], Ports: [], Version } });
  }

  #put(record: EndpointRecord): void {
    this.map.set(endpointRecordKey(record), record);
  }
}
