import { compareText } from '../base/index.ts';
import {
  accessLogType,
  type BasicAuthUser,
  claimsConflict,
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  errorPageType,
  findAuthRoute,
  formatAddress,
  formatPrefix,
  type HostClaim,
  type HttpRoute,
  isValidRoute,
  type NetworkId,
  type NodeId,
  type ProxySettings,
  parseAddress,
  parsePrefix,
  type RouteTarget,
  type ServiceId,
  type ServiceInNetwork,
  type TaskInNetwork,
} from '../model/index.ts';

export type Records = ReadonlyMap<string, EndpointRecord>;

/** One route of one service. */
export interface Backend {
  readonly name: string;
  readonly serviceId: ServiceId;
  /** Empty for a service outside stacks. */
  readonly stack: string;
  readonly route: HttpRoute;
  /** For a sticky route, the name of the first backend with which it shares its cookie. */
  readonly cookieKey?: string | undefined;
  /** The backend that `route.ForwardAuth` names, if it exists. */
  readonly authBackend?: string | undefined;
  /** Whether this is the `authBackend` of any backend. */
  readonly isAuthService?: boolean;
  /** Whether any route of the service has forward authentication. Its tasks cannot tell which route a request took. */
  readonly trustsIdentity?: boolean;
}

/** Takes the place of the routes that the proxy leaves out, and responds with status 503. */
export const CLOSED_BACKEND = 'closed';

/** A task that receives requests. */
export interface Server {
  /** The ID of the task. */
  readonly name: string;
  /** Its IPv4 address on the ingress network. */
  readonly address: string;
  /** The version of its service that it runs. */
  readonly version?: number | undefined;
  /** Absent if the task serves every route on the route's own port. */
  readonly targets?: readonly RouteTarget[];
  /** The ports that override those of the targets, by backend. See `withKeptPorts`. */
  readonly keptPorts?: ReadonlyMap<string, number>;
}

/** A task in one backend. During a release, the tasks of a backend can differ in their port and protocol. */
export interface BackendServer extends Pick<Server, 'name' | 'address' | 'version'> {
  readonly target: RouteTarget;
}

export function serversOfBackend(servers: ProxyPlan['servers'], backend: Backend): BackendServer[] {
  const { serviceId, route } = backend;
  return (servers.get(serviceId) ?? []).flatMap(({ name, address, version, targets = [route], keptPorts }) => {
    const target = targets.find(({ Name }) => Name === route.Name);
    if (target === undefined) return [];
    const Port = keptPorts?.get(backend.name);
    return { name, address, version, target: Port === undefined ? target : { ...target, Port } };
  });
}

/** The part of a plan that HAProxy can change only with a reload. */
export interface Routing {
  readonly settings: ProxySettings;
  readonly backends: readonly Backend[];
  /** The name of the backend for each host name and path. */
  readonly hosts: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /** The users of basic authentication, by the name of their secret. `PasswordFiles` adds them, and `userLine` escapes them. */
  readonly users?: ReadonlyMap<string, readonly BasicAuthUser[]>;
}

/** What the proxy of a node should do. Every string in it, except for the names of stacks and the values of headers, is safe to write into HAProxy's configuration. */
export interface ProxyPlan {
  readonly routing: Routing;
  readonly servers: ReadonlyMap<ServiceId, readonly Server[]>;
  /** The tasks that get no requests, but have not exited. */
  readonly withdrawn: ReadonlySet<string>;
  /** The services in which a planned change is replacing a task. */
  readonly changing: ReadonlySet<ServiceId>;
  /** The services that call one which a planned change is replacing. */
  readonly withoutDependency: ReadonlySet<ServiceId>;
  /** The services of which a route was left out, because it is invalid or another service has its host name. */
  readonly skipped: readonly ServiceId[];
  /** The records that `routing` was built from. */
  readonly sources: { readonly settings: ProxySettings; readonly services: readonly ServiceInNetwork[] };
}

const SAFE_ID = /^[a-z0-9]{1,64}$/;
const THUMBPRINT = /^[\w-]{43}$/;

/** Returns the ingress network and the proxy's settings, or `undefined` if this node is not an ingress node. */
export function findAssignment(
  records: Records,
  nodeId: NodeId,
): { readonly network: NetworkId; readonly settings: ProxySettings } | undefined {
  for (const record of records.values()) {
    if (record.Kind !== 'network' || record.Proxy === undefined || record.IsRemoved) continue;
    const self = records.get(endpointRecordKey({ Kind: 'node', Network: record.Network, ID: nodeId }));
    if (self?.Kind === 'node' && self.RunsProxy) return { network: record.Network, settings: record.Proxy };
  }
  return undefined;
}

/**
 * Plans the proxy of a node, or returns `undefined` if the node runs none.
 *
 * @param previous The last plan. Its `routing` object is reused if only tasks have changed.
 * @param silentNodes The nodes whose tasks get no requests.
 */
export function planProxy(
  records: Records,
  nodeId: NodeId,
  previous?: ProxyPlan,
  silentNodes: Iterable<NodeId> = [],
): ProxyPlan | undefined {
  const assignment = findAssignment(records, nodeId);
  if (assignment === undefined) return undefined;
  const services: ServiceInNetwork[] = [];
  const tasks: TaskInNetwork[] = [];
  const withdrawn = new Set<string>();
  const unusableNodes = new Set(silentNodes);
  for (const record of records.values()) {
    if (record.Network !== assignment.network) continue;
    if (record.Kind === 'service' && record.Routes !== undefined) services.push(record);
    else if (record.Kind === 'task' && record.IsServing) tasks.push(record);
    else if (record.Kind === 'task') withdrawn.add(record.ID);
    else if (record.Kind === 'node' && record.OverlayUnsupported) unusableNodes.add(record.ID);
  }
  const servers = serversByService(tasks.filter(({ NodeID }) => !unusableNodes.has(NodeID)));
  const sources = { settings: assignment.settings, services };
  const changing = new Set(services.filter(({ AwaitsReplacement }) => AwaitsReplacement).map(({ ID }) => ID));
  const withoutDependency = new Set(services.filter(({ AwaitsDependency }) => AwaitsDependency).map(({ ID }) => ID));
  const routing = previous !== undefined && areSameSources(previous.sources, sources) ? previous : planRouting(sources);
  return { ...routing, servers, withdrawn, changing, withoutDependency, sources };
}

/** Records are immutable, so their identity shows that they have not changed. */
function areSameSources(a: ProxyPlan['sources'], b: ProxyPlan['sources']): boolean {
  return (
    a.settings === b.settings &&
    a.services.length === b.services.length &&
    a.services.every((service, index) => hasSameRoutes(service, b.services[index]))
  );
}

function hasSameRoutes(a: ServiceInNetwork, b: ServiceInNetwork | undefined): boolean {
  return a === b || equalCanonical([a.ID, a.Names, a.Stack, a.Routes], [b?.ID, b?.Names, b?.Stack, b?.Routes]);
}

const serverOfRecord = new WeakMap<TaskInNetwork, Server>();

function serversByService(tasks: readonly TaskInNetwork[]): ProxyPlan['servers'] {
  const servers = new Map<ServiceId, Server[]>();
  for (const task of tasks) {
    const server = serverOfRecord.get(task) ?? parseServer(task);
    if (server === undefined) continue;
    serverOfRecord.set(task, server);
    const ofService = servers.get(task.ServiceID) ?? [];
    ofService.push(server);
    servers.set(task.ServiceID, ofService);
  }
  return servers;
}

function parseServer({ ID, Addresses, Http }: TaskInNetwork): Server | undefined {
  const ipv4 = Addresses.map((cidr) => parseAddress(cidr.split('/')[0] ?? '')).find((parsed) => parsed?.family === 4);
  if (ipv4 === undefined || !SAFE_ID.test(ID)) return undefined;
  return { name: ID, address: formatAddress(ipv4), ...(Http && { targets: Http.Targets, version: Http.Version }) };
}

/**
 * Managers reject invalid and conflicting routes. They are checked again here, because one bad line would make HAProxy
 * reject the routes of all stacks. The order of the services does not affect the result.
 */
function planRouting({ settings, services }: ProxyPlan['sources']): Pick<ProxyPlan, 'routing' | 'skipped'> {
  const backends: Backend[] = [];
  const hosts = new Map<string, Map<string, string>>();
  const claims = new Map<string, readonly HostClaim[]>();
  const skipped = new Set<ServiceId>();
  for (const { ID, Stack = '', Routes = [] } of services.toSorted((a, b) => compareText(a.ID, b.ID))) {
    const names = new Set<string>();
    const cookieKeys = new Map<string, string>();
    for (const route of Routes) {
      if (!SAFE_ID.test(ID) || !isValidRoute(route) || names.has(route.Name)) {
        skipped.add(ID);
        continue;
      }
      names.add(route.Name);
      // The name has a dot, which distinguishes it from the fixed backends of the configuration.
      const name = `${ID}.${route.Name || '_'}`;
      // A session must reach one task on all paths. A cookie's value depends on the port, and its attributes on TLS.
      const cookieKind = `${route.Port} ${route.Tls === 'off'}`;
      if (route.Sticky && !cookieKeys.has(cookieKind)) cookieKeys.set(cookieKind, name);
      const cookie = route.Sticky && { cookieKey: cookieKeys.get(cookieKind) };
      backends.push({ name, serviceId: ID, stack: Stack, route, ...cookie });
      for (const host of route.Hosts) {
        const claim = { host, path: route.Path, stack: Stack };
        const earlier = claims.get(host) ?? [];
        if (earlier.some((other) => claimsConflict(claim, other))) {
          skipped.add(ID);
          continue;
        }
        claims.set(host, [...earlier, claim]);
        hosts.set(host, (hosts.get(host) ?? new Map<string, string>()).set(route.Path, name));
      }
    }
  }
  const routing = { settings: safeSettings(settings), backends: withAuthBackends(backends, services), hosts };
  return { routing, skipped: [...skipped] };
}

/** Connects the routes that have forward authentication to the backends of their authentication services. */
function withAuthBackends(backends: readonly Backend[], services: readonly ServiceInNetwork[]): readonly Backend[] {
  const serviceNames = new Map(services.map(({ ID, Names }) => [ID, Names[0]]));
  // The name of a service has no space, so the key is unambiguous.
  const byService = Map.groupBy(backends, ({ serviceId, stack }) => `${serviceNames.get(serviceId)} ${stack}`);
  const authBackends = new Map<string, string | undefined>();
  const protectedServices = new Set<ServiceId>();
  for (const { name, serviceId, stack, route } of backends) {
    if (route.ForwardAuth === undefined) continue;
    const found = findAuthRoute(route.ForwardAuth, stack, (service) => byService.get(`${service} ${stack}`));
    authBackends.set(name, found?.name);
    protectedServices.add(serviceId);
  }
  const authTargets = new Set(authBackends.values());
  return backends.map((backend) => ({
    ...backend,
    authBackend: authBackends.get(backend.name),
    isAuthService: authTargets.has(backend.name),
    trustsIdentity: protectedServices.has(backend.serviceId),
  }));
}

function safeSettings({
  TrustedProxies,
  AccessLog = '',
  AcmeThumbprint = '',
  ErrorPage = '',
  ...others
}: ProxySettings): ProxySettings {
  return {
    ...others,
    TrustedProxies: parseRanges(TrustedProxies),
    ...(accessLogType.parse(AccessLog) !== undefined && { AccessLog }),
    ...(errorPageType.parse(ErrorPage) !== undefined && { ErrorPage }),
    ...(THUMBPRINT.test(AcmeThumbprint) && { AcmeThumbprint }),
  };
}

/** Returns the valid ones of some addresses and subnets, in CIDR notation. */
export function parseRanges(ranges: readonly string[]): readonly string[] {
  return ranges.flatMap((range) => {
    const prefix = parsePrefix(range);
    if (prefix !== undefined) return formatPrefix(prefix);
    const address = parseAddress(range);
    return address === undefined ? [] : `${formatAddress(address)}/${address.family === 4 ? 32 : 128}`;
  });
}

/** Returns the canonical form of an address, if it is an IPv4 address. */
export function ipv4Of(addressOrCidr: string): string | undefined {
  const parsed = parseAddress(addressOrCidr.split('/')[0] ?? '');
  return parsed?.family === 4 ? formatAddress(parsed) : undefined;
}
