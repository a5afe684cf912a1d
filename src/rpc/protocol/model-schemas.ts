// Wire schemas for the model types that RPC messages carry.
import {
  balancingAlgorithms,
  type ContainerId,
  conditionTypes,
  type EndpointRecord,
  type EndpointSpec,
  isCidr,
  isConditionMessage,
  isTunnelPublicKey,
  MAX_CONDITION_MESSAGE,
  MAX_UNREACHABLE_PEERS,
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
  type ServiceId,
  type TaskId,
  type TaskSpec,
  type TaskState,
  type TaskStatus,
  type TaskTemplate,
  taskStateOrder,
} from '../../model/index.ts';
import {
  bool,
  count,
  formatted,
  integer,
  list,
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

/** Limits human-readable text such as error messages. Agents truncate theirs to far less. */
export const MAX_TEXT_CHARACTERS = 16_384;
/** A node reports at most 128 address ranges. */
const MAX_RANGES = 1024;
/** A node reports at most 100 port conflicts. */
const MAX_PORT_CONFLICTS = 1024;

export const nodeId = string<NodeId>({ minLength: 1 });
export const taskId = string<TaskId>({ minLength: 1 });
export const networkId = string<NetworkId>({ minLength: 1 });
/** Empty for the task of a standalone container. */
export const serviceId = string<ServiceId>();
export const shortText = string({ maxLength: MAX_TEXT_CHARACTERS });

/** API clients reject a whole response if one timestamp in it is invalid. */
const timestamp = formatted('an RFC 3339 timestamp', (value) => parseTimestamp(value) !== undefined);
const ipAddress = formatted('an IP address', (value) => parseAddress(value) !== undefined);
const cidr = formatted('an address in CIDR notation', isCidr);
/** Other nodes pass these keys to their kernels. */
const tunnelKeys = list(
  object({ Slot: oneOf(0, 1), PublicKey: formatted('a WireGuard public key', isTunnelPublicKey) }),
  2,
);

export const taskStatus = typed<TaskStatus>(
  object(
    { Timestamp: timestamp, State: oneOf(...(Object.keys(taskStateOrder) as TaskState[])), Message: shortText },
    {
      Err: shortText,
      ContainerStatus: object({ ContainerID: string<ContainerId>() }, { PID: integer, ExitCode: integer }),
      PortStatus: plainObject<NonNullable<TaskStatus['PortStatus']>>(
        object({}, { Ports: list(modelObject<PortConfig>(portConfigSchema)) }),
      ),
      IsFailing: oneOf(true),
    },
  ),
);

const conditionMessage = formatted(
  `one line of at most ${MAX_CONDITION_MESSAGE} printable characters`,
  isConditionMessage,
);
const peerId = string<NodeId>({ minLength: 1, maxLength: 64 });

const nodeInternal = typed<NonNullable<NodeDescription['Internal']>>(
  object(
    {},
    {
      DataPath: object({}, { Address: ipAddress, PrivateAddr: ipAddress, MTU: count }),
      Ranges: list(object({ Prefix: cidr, Kind: oneOf('address', 'route'), Interface: text }), MAX_RANGES),
      ManagerAddr: text,
      Ruche: object({ Version: shortText, OldestLevel: count, NewestLevel: count }),
      TunnelKeys: tunnelKeys,
      ConflictingPorts: list(text, MAX_PORT_CONFLICTS),
      OverlayUnsupported: oneOf(true),
      DiskPressure: object({ Path: shortText, Resource: oneOf('space', 'inodes') }),
      Conditions: list(object({ Type: oneOf(...conditionTypes), Message: conditionMessage }), conditionTypes.length),
      UnreachablePeers: object({ Nodes: list(peerId, MAX_UNREACHABLE_PEERS), ReachesNone: bool }),
    },
  ),
);

export const nodeDescription = modelObject<NodeDescription>(
  nodeDescriptionSchema,
  object({}, { Internal: nodeInternal }),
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
    },
  ),
);

export const payload = typed<Payload>(object({ ID: nonEmpty, Data: text, IsTemplate: bool }));

const publishedPort = object(
  { Protocol: oneOf('tcp', 'udp', 'sctp'), PublishedPort: count, TargetPort: count, Mode: oneOf(...meshModes) },
  { Name: text },
);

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
      { MTU: count, DataPathMTU: count, Encrypted: oneOf(true), Driver: nodeDriver, IsRemoved: oneOf(true) },
    ),
    object(
      { Kind: oneOf('node'), Network: networkId, ID: nodeId, Addresses: list(cidr), DataPathAddr: nonEmpty },
      { PrivateAddr: ipAddress, DataPathMTU: count, OverlayUnsupported: oneOf(true), TunnelKeys: tunnelKeys },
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
        IsPublishedEarly: oneOf(true),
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
      { Stack: text },
    ),
  ),
);
