// Wire schemas for the model types that RPC messages carry.
import {
  balancingAlgorithms,
  type CheckedPort,
  type ContainerId,
  conditionTypes,
  type EndpointRecord,
  type EndpointSpec,
  type HttpRoute,
  isCidr,
  isDevicePath,
  isTunnelPublicKey,
  MAX_BUSY_TASKS,
  MAX_CAVEAT_PATH,
  MAX_CDI_NAMES,
  MAX_COMPARED_PORTS,
  MAX_CONDITION_MESSAGE,
  MAX_DISK_USERS,
  MAX_FAILING,
  MAX_LEASE_GRANTS,
  MAX_OMISSIONS,
  MAX_OMITTED_ROUTES,
  MAX_OTHER_PATHS,
  MAX_PROBE_MESSAGE,
  MAX_PROXY_MESSAGE,
  MAX_REJECTED_CERTIFICATES,
  MAX_REPORTED_DEVICES,
  MAX_ROUTE_HOSTS,
  MAX_ROUTES_PER_SERVICE,
  MAX_UNMAPPED_SERVICES,
  MAX_UNMET_REQUIREMENTS,
  MAX_UNREACHABLE_PEERS,
  MAX_ZONE_ADDRESSES,
  meshModes,
  type NetworkId,
  type NodeDescription,
  type NodeDriver,
  type NodeId,
  nodeDescriptionSchema,
  type Payload,
  type PortConfig,
  parseAddress,
  parseTimestamp,
  portConfigSchema,
  type RateLimit,
  RUNC_VERSION_PATTERN,
  type ServiceId,
  type ServiceImage,
  type TaskErrorReason,
  type TaskId,
  type TaskReason,
  type TaskSpec,
  type TaskState,
  type TaskStatus,
  type TaskTemplate,
  taskStateOrder,
  type UserNamespaceCaveat,
} from '../../model/index.ts';
import {
  amount,
  bool,
  count,
  formatted,
  identifier,
  integer,
  list,
  matching,
  modelObject,
  nonEmpty,
  object,
  oneOf,
  plainObject,
  string,
  text,
  typed,
  union,
} from './schema.ts';
import { displayLabels, displayLine, displayText, hostname, pemText } from './untrusted-text.ts';

const MAX_PORT = 65_535;
/** A node reports at most 128 address ranges. */
const MAX_RANGES = 1024;
/** A node reports at most 100 port conflicts. */
const MAX_PORT_CONFLICTS = 1024;
/** A node reports one file of each kind, and a later version may know more kinds. */
const MAX_CAVEATS = 8;
/** Limits the ports of one status, and those of a whole batch. */
export const MAX_STATUS_PORTS = 65_536;
/** More would hardly fit in the size limit of a description. */
const MAX_GENERIC_RESOURCES = 4096;
const MAX_PLUGINS = 1024;
/** The length of a timestamp with nanoseconds and an offset. */
const MAX_TIMESTAMP_CHARACTERS = 35;

export const nodeId = identifier<NodeId>();
export const taskId = identifier<TaskId>();
export const networkId = identifier<NetworkId>();
/** Empty for the task of a standalone container. */
export const serviceId = string<ServiceId>();
/** Empty for a task that has no container. */
const containerId = matching<ContainerId>('a container ID', /^(\w[\w.-]{0,127})?$/);

/** API clients reject a whole response if one timestamp in it is invalid. */
export const timestamp = formatted(
  'an RFC 3339 timestamp',
  (value) => value.length <= MAX_TIMESTAMP_CHARACTERS && !value.includes(',') && parseTimestamp(value) !== undefined,
);
export const ipAddress = formatted('an IP address', (value) => parseAddress(value) !== undefined);
const cidr = formatted('an address in CIDR notation', isCidr);
const ipAddressAndPort = formatted('an IP address and a port', (value) => {
  const [, ipv6, ipv4, port] = /^(?:\[(.+)\]|([^:]+)):(\d{1,5})$/.exec(value) ?? [];
  return parseAddress(ipv6 ?? ipv4 ?? '') !== undefined && Number(port) <= MAX_PORT;
});
const port = { ...count, maximum: MAX_PORT };
/** Go clients decode these fields, and they reject a whole list of nodes if the padding of one is wrong. */
const base64 = matching('base64', /^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/);
/** Other nodes pass these keys to their kernels. */
const tunnelKeys = list(
  object({ Slot: oneOf(0, 1), PublicKey: formatted('a WireGuard public key', isTunnelPublicKey) }),
  2,
);

const portStatus = modelObject<PortConfig>(
  portConfigSchema,
  object(
    {},
    {
      Name: displayLine,
      Protocol: oneOf('tcp', 'udp', 'sctp'),
      TargetPort: port,
      PublishedPort: port,
      PublishMode: oneOf('ingress', 'host'),
    },
  ),
);

export const imageDigest = matching('a SHA-256 digest', /^sha256:[0-9a-f]{64}$/);

const probeResult = {
  State: oneOf('pending', 'passing', 'failing'),
  Message: { ...displayLine, maxLength: MAX_PROBE_MESSAGE },
};
const probeStatus = object(probeResult, { CannotRun: oneOf(true) });
const checkedPort = union('a port', port, matching<CheckedPort & string>('a port with HTTP/2', /^[1-9]\d{0,4}\/h2c$/));
const routePorts = list(checkedPort, MAX_ROUTES_PER_SERVICE);
const hostName = matching<string>('a host name', /^[a-z0-9.-]{1,253}$/);
const originFields = {
  Port: port,
  Host: hostName,
  Scheme: oneOf('http', 'https'),
};
const probeOrigin = object(originFields);
const routePath = matching<string>('the path of a route', /^\/[\w.~/-]*$/);
const routeHosts = list(matching<string>('a host name of a route', /^[a-z0-9.*-]{1,253}$/), MAX_ROUTE_HOSTS);
const comparedRequest = object(
  { ...originFields, Path: routePath, Status: count },
  {
    Prefix: routePath,
    OtherHosts: routeHosts,
    Redirect: object({ From: routeHosts, To: hostName }),
    OtherPaths: list(routePath, MAX_OTHER_PATHS),
    PublishedPort: port,
    UsesTls: oneOf(true),
  },
);
export const releaseCheck = object(
  {},
  {
    Listener: oneOf('if-exposed', 'briefly'),
    Ports: list(port, MAX_COMPARED_PORTS),
    Requests: list(comparedRequest, MAX_ROUTES_PER_SERVICE + MAX_COMPARED_PORTS),
    AcceptedStatus: count,
    IsSuperseded: oneOf(true),
  },
);
const portCheckStatus = object({ ...probeResult, Open: routePorts, Closed: routePorts }, { CannotRun: oneOf(true) });
const caveat = object({
  Kind: identifier<UserNamespaceCaveat['Kind']>(),
  Path: { ...displayLine, maxLength: MAX_CAVEAT_PATH },
});

export const taskStatus = typed<TaskStatus>(
  object(
    { Timestamp: timestamp, State: oneOf(...(Object.keys(taskStateOrder) as TaskState[])), Message: displayText },
    {
      Reason: identifier<TaskReason>(),
      Err: displayText,
      ErrReason: identifier<TaskErrorReason>(),
      ContainerStatus: object(
        { ContainerID: containerId },
        {
          PID: integer,
          ExitCode: integer,
          ImageID: imageDigest,
          ImageWarning: displayLine,
          UserNamespaceCaveats: list(caveat, MAX_CAVEATS),
          HasOomKill: oneOf(true),
        },
      ),
      PortStatus: plainObject<NonNullable<TaskStatus['PortStatus']>>(
        object({}, { Ports: list(portStatus, MAX_STATUS_PORTS) }),
      ),
      IsFailing: oneOf(true),
      Probes: object(
        {},
        {
          Readiness: probeStatus,
          Liveness: probeStatus,
          Primary: probeStatus,
          Ports: portCheckStatus,
          Release: probeStatus,
        },
      ),
    },
  ),
);

const conditionMessage = { ...displayLine, maxLength: MAX_CONDITION_MESSAGE };

const proxyMessage = { ...displayLine, maxLength: MAX_PROXY_MESSAGE };
const zoneAddresses = list(ipAddress, MAX_ZONE_ADDRESSES);

const diskUser = object({ ServiceID: identifier(), Place: oneOf('containers', 'volumes'), Amount: count });

const routeReference = object({
  ServiceID: identifier<ServiceId>(),
  Name: matching('the name of a route', /^[a-z0-9-]{0,63}$/),
});

const omittedRoutes = object({
  Reason: proxyMessage,
  Count: count,
  Routes: list(routeReference, MAX_OMITTED_ROUTES),
});

const proxyReport = object(
  { Ports: list(port, 2) },
  {
    SettingsDigest: matching('a digest', /^[0-9a-f]{64}$/),
    Problem: proxyMessage,
    RejectedCertificates: list(object({ Host: proxyMessage, Reason: proxyMessage }), MAX_REJECTED_CERTIFICATES),
    OmittedRoutes: list(omittedRoutes, MAX_OMISSIONS),
    BusyTasks: list(taskId, MAX_BUSY_TASKS),
    StreamingTasks: list(taskId, MAX_BUSY_TASKS),
    FailingRoutes: list(routeReference, MAX_FAILING),
    FailingTasks: list(taskId, MAX_FAILING),
    HealthProblem: proxyMessage,
    Floating: object({ Address: ipAddress, IsHeld: bool }, { Problem: proxyMessage }),
    Zone: object(
      { Name: proxyMessage, IsServing: bool, Unhealthy: zoneAddresses, Silent: zoneAddresses },
      { Problem: proxyMessage, Delegation: zoneAddresses },
    ),
  },
);

const nodeInternal = typed<NonNullable<NodeDescription['Internal']>>(
  object(
    {},
    {
      DataPath: object({}, { Address: ipAddress, PrivateAddr: ipAddress, MTU: count }),
      Ranges: list(object({ Prefix: cidr, Kind: oneOf('address', 'route'), Interface: displayLine }), MAX_RANGES),
      ManagerAddr: ipAddressAndPort,
      MachineMemoryBytes: count,
      Ruche: object({ Version: matching('a version', /^\w[\w.+~-]{0,63}$/), OldestLevel: count, NewestLevel: count }),
      TunnelKeys: tunnelKeys,
      ConflictingPorts: list(matching('a protocol and a port', /^(tcp|udp|sctp)\/\d{1,5}$/), MAX_PORT_CONFLICTS),
      OverlayUnsupported: oneOf(true),
      BridgeUnfiltered: oneOf(true),
      DiskPressure: object(
        { Path: displayLine, Resource: oneOf('space', 'inodes') },
        { Users: list(diskUser, MAX_DISK_USERS) },
      ),
      DiskGrowth: object({ Path: displayLine, HoursLeft: count, BytesPerDay: count }),
      Conditions: list(object({ Type: oneOf(...conditionTypes), Message: conditionMessage }), conditionTypes.length),
      UnreachablePeers: object({ Nodes: list(nodeId, MAX_UNREACHABLE_PEERS), ReachesNone: bool }),
      Proxy: proxyReport,
      RecordingErrors: object({}, { Logs: conditionMessage, Usage: conditionMessage }),
      HasPool: oneOf(true),
      HasTrash: oneOf(true),
      EarlyDeletion: oneOf('snapshots', 'trash'),
      PoolProblem: conditionMessage,
      PoolWarning: conditionMessage,
      PoolHealth: oneOf('failing', 'dead'),
      LeaseGrants: list(identifier(), MAX_LEASE_GRANTS),
      PoolUnsupported: oneOf(true),
      IsShuttingDown: oneOf(true),
      Devices: list(formatted('a path below /dev', isDevicePath), MAX_REPORTED_DEVICES),
      CdiAliases: list(object({ Kind: displayLine, Value: displayLine, Alias: displayLine }), MAX_CDI_NAMES),
      UserNamespaceObstacle: conditionMessage,
      UnmappedServices: list(identifier(), MAX_UNMAPPED_SERVICES),
      ServicesAwaitingUserNamespace: list(identifier(), MAX_UNMAPPED_SERVICES),
      ServicesSharingQuotas: list(identifier(), MAX_UNMAPPED_SERVICES),
      UnmetRequirements: list(conditionMessage, MAX_UNMET_REQUIREMENTS),
      Runc: object({ Version: matching('a version', RUNC_VERSION_PATTERN), Engine: oneOf('embedded', 'docker') }),
    },
  ),
);

const genericResource = object(
  {},
  {
    NamedResourceSpec: object({}, { Kind: displayLine, Value: displayLine }),
    DiscreteResourceSpec: object({}, { Kind: displayLine, Value: amount }),
  },
);

const plugin = object({}, { Type: displayLine, Name: displayLine });

export const nodeDescription = modelObject<NodeDescription>(
  nodeDescriptionSchema,
  object(
    {},
    {
      Hostname: hostname,
      Platform: object({}, { Architecture: displayLine, OS: displayLine }),
      Resources: object(
        {},
        { NanoCPUs: amount, MemoryBytes: amount, GenericResources: list(genericResource, MAX_GENERIC_RESOURCES) },
      ),
      Engine: object({}, { EngineVersion: displayLine, Labels: displayLabels, Plugins: list(plugin, MAX_PLUGINS) }),
      TLSInfo: object({}, { TrustRoot: pemText, CertIssuerSubject: base64, CertIssuerPublicKey: base64 }),
      Internal: nodeInternal,
    },
  ),
);

export const taskTemplate = typed<TaskTemplate>(
  object(
    {
      ServiceID: serviceId,
      SpecVersion: count,
      ServiceName: text,
      Spec: plainObject<TaskSpec>(),
      Internal: object({ Revision: count }),
    },
    {
      ServiceLabels: plainObject<Readonly<Record<string, string>>>(),
      EndpointSpec: plainObject<EndpointSpec>(),
      Credentials: object({ RegistryAuth: text }),
      Image: plainObject<ServiceImage>(),
      RunOf: plainObject<NonNullable<TaskTemplate['RunOf']>>(),
    },
  ),
);

export const payload = typed<Payload>(object({ ID: nonEmpty, Data: text, IsTemplate: bool }));

const publishedPort = object(
  { Protocol: oneOf('tcp', 'udp', 'sctp'), PublishedPort: count, TargetPort: count, Mode: oneOf(...meshModes) },
  { Name: text },
);

const proxySettings = object(
  { HttpPort: port, HttpsPort: port, TrustedProxies: list(text), ProxyProtocol: bool },
  {
    AccessLog: text,
    AcmeThumbprint: text,
    ErrorPage: text,
    DefaultCertificate: text,
    FloatingAddress: text,
    Candidates: list(object({ ID: nodeId, IsDrained: bool })),
    ZoneName: text,
    Zone: object({
      Name: text,
      Nodes: list(object({ ID: nodeId, Addresses: list(text), IsDrained: bool, IsNameServer: bool })),
    }),
    NodeAddresses: list(text),
  },
);

/** The proxy skips a route with invalid values. Rejecting its record here would block all other assignments. */
const httpRoute = object(
  {
    Name: text,
    Hosts: list(text),
    Path: text,
    Port: count,
    Protocol: string<HttpRoute['Protocol']>(),
    Tls: string<HttpRoute['Tls']>(),
    Sticky: bool,
    TimeoutMs: count,
    Allow: list(text),
  },
  {
    Redirect: object({ From: list(text), To: text }),
    StripPrefix: text,
    BasicAuth: text,
    Maintenance: bool,
    Compress: bool,
    Headers: list(object({ Name: text, Value: text })),
    MaxBodyBytes: count,
    WaitMs: count,
    RateLimit: object({ Requests: count, Period: string<RateLimit['Period']>() }),
    ForwardAuth: object({ Service: text, Port: count, Path: text }),
  },
);

const routeTarget = object({ Name: text, Port: port, Protocol: string<HttpRoute['Protocol']>() });

const nodeDriver = object(
  { Name: text },
  {
    ConfigFrom: text,
    EnableIPv6: bool,
    IPAM: plainObject<NonNullable<NodeDriver['IPAM']>>(),
    Options: plainObject<NonNullable<NodeDriver['Options']>>(),
  },
);

export const endpointRecord = typed<EndpointRecord>(
  union(
    'a valid network, node, task or service record',
    object(
      {
        Kind: oneOf('network'),
        Network: networkId,
        Name: text,
        VxlanID: count,
        DataPathPort: count,
        Subnets: list(cidr),
        Internal: bool,
        Ingress: bool,
      },
      {
        MTU: count,
        DataPathMTU: count,
        Encrypted: oneOf(true),
        Driver: nodeDriver,
        IsRemoved: oneOf(true),
        Proxy: proxySettings,
      },
    ),
    object(
      // The plan skips a node with an unusable address. Rejecting its record here would block all other assignments.
      { Kind: oneOf('node'), Network: networkId, ID: nodeId, Addresses: list(cidr), DataPathAddr: nonEmpty },
      {
        PrivateAddr: ipAddress,
        DataPathMTU: count,
        OverlayUnsupported: oneOf(true),
        TunnelKeys: tunnelKeys,
        RunsProxy: oneOf(true),
      },
    ),
    object(
      {
        Kind: oneOf('task'),
        Network: networkId,
        ID: taskId,
        NodeID: nodeId,
        ServiceID: serviceId,
        Addresses: list(cidr),
        Interface: count,
        Slot: count,
        IsServing: bool,
      },
      {
        Http: object(
          { Targets: list(routeTarget), Ports: routePorts },
          { Version: count, NeedsAllPorts: oneOf(true), ProbeOrigins: list(probeOrigin) },
        ),
        IsPublishedEarly: oneOf(true),
        Role: oneOf('primary', 'standby', 'stopping'),
        ResolvesToSelf: oneOf(true),
        HasNetAdmin: oneOf(true),
        IsForwarding: oneOf(true),
        Container: text,
        Hostname: text,
        Names: list(text),
        NameServers: list(text),
      },
    ),
    object(
      {
        Kind: oneOf('service'),
        Network: networkId,
        ID: string<ServiceId>({ minLength: 1 }),
        Names: list(text),
        VirtualIPs: list(cidr),
        Balance: oneOf(...balancingAlgorithms),
        Ports: list(publishedPort),
      },
      {
        Stack: text,
        Hostname: text,
        YieldsPorts: oneOf(true),
        BlocksIpv6Clients: oneOf(true),
        Routes: list(httpRoute),
        AwaitsReplacement: oneOf(true),
        AwaitsDependency: oneOf(true),
      },
    ),
  ),
);
