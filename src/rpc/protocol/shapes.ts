import {
  balances,
  isTunnelPublicKey,
  meshModes,
  nodeDescriptionSchema,
  parseCidr,
  portConfigSchema,
  taskStateOrder,
} from '../../model/index.ts';
import {
  bool,
  both,
  bytes,
  conforming,
  count,
  filledText,
  integer,
  list,
  malformed,
  object,
  oneOf,
  plainObject,
  recordOf,
  type Shape,
  text,
  time,
  words,
} from './shape.ts';

/** Shapes of the messages, kind by kind. A new message: see docs/checklists/new-message.md. */

const fence = object({ epoch: count, term: count, index: count });

const taskState = oneOf(...Object.keys(taskStateOrder));
const desiredState = oneOf('ready', 'running', 'complete', 'shutdown', 'remove');

const portStatus = object({}, { Ports: list(conforming(portConfigSchema)) });

export const taskStatus = object(
  { Timestamp: time, State: taskState, Message: words },
  {
    Err: words,
    ContainerStatus: object({ ContainerID: text }, { PID: integer, ExitCode: integer }),
    PortStatus: both(plainObject, portStatus),
    IsFailing: oneOf(true),
  },
);

/** Of one machine; it tells 128 at most. */
const MAX_RANGES = 1024;

const prefix: Shape = (value, at) => {
  if (typeof value !== 'string' || parseCidr(value) === undefined) throw malformed(at, 'is not an address range');
};

const range = object({ Prefix: prefix, Kind: oneOf('address', 'route'), Interface: text });

const rucheVersion = object({ Version: words, OldestLevel: count, NewestLevel: count });

/** Other nodes give it to their kernel. */
const tunnelPublicKey: Shape = (value, at) => {
  if (typeof value !== 'string' || !isTunnelPublicKey(value)) throw malformed(at, 'is no public key');
};

const tunnelKeys = list(object({ Slot: oneOf(0, 1), PublicKey: tunnelPublicKey }), 2);

/** A node tells the first of them. */
const MAX_KEPT_PORTS = 1024;

const dataPath = object({}, { Address: filledText, MTU: count });

const internal = object(
  {},
  {
    DataPath: dataPath,
    Ranges: list(range, MAX_RANGES),
    ManagerAddr: text,
    Ruche: rucheVersion,
    TunnelKeys: tunnelKeys,
    KeptPorts: list(text, MAX_KEPT_PORTS),
    LacksNetworks: oneOf(true),
  },
);

const description = both(conforming(nodeDescriptionSchema), object({}, { Internal: internal }));

const assignedTask = object(
  {
    ID: filledText,
    ServiceID: text,
    Slot: count,
    NodeID: filledText,
    SpecVersion: count,
    DesiredState: desiredState,
    Status: taskStatus,
  },
  {
    NetworksAttachments: list(object({ Network: filledText, Addresses: list(text) })),
    GenericResources: list(plainObject),
  },
);

const template = object(
  { ServiceID: text, SpecVersion: count, ServiceName: text, Spec: plainObject, Internal: object({ Revision: count }) },
  { ServiceLabels: plainObject, EndpointSpec: plainObject, Credentials: object({ RegistryAuth: text }) },
);

const publishedPort = object(
  { Protocol: oneOf('tcp', 'udp', 'sctp'), PublishedPort: count, TargetPort: count, Mode: oneOf(...meshModes) },
  { Name: text },
);

const factsByKind: Readonly<Record<string, Shape>> = {
  network: object(
    { Name: text, VxlanID: count, DataPathPort: count, Subnets: list(prefix), Internal: bool, Ingress: bool },
    { MTU: count, DataPathMTU: count, Encrypted: oneOf(true) },
  ),
  node: object(
    { ID: filledText, Addresses: list(prefix), DataPathAddr: filledText },
    { DataPathMTU: count, LacksNetworks: oneOf(true), TunnelKeys: tunnelKeys },
  ),
  task: object(
    {
      ID: filledText,
      NodeID: filledText,
      ServiceID: text,
      Addresses: list(prefix),
      Interface: count,
      Slot: count,
      IsServing: bool,
    },
    { Container: text, Names: list(text), NameServers: list(text) },
  ),
  service: object({
    ID: filledText,
    Names: list(text),
    VirtualIPs: list(prefix),
    Balance: oneOf(...balances),
    Ports: list(publishedPort),
  }),
};

const networkFact: Shape = (value, at) => {
  object({ Network: filledText, Kind: oneOf(...Object.keys(factsByKind)) })(value, at);
  factsByKind[String(recordOf(value, at).Kind)]?.(value, at);
};

const assignments = object(
  {
    kind: oneOf('complete', 'incremental'),
    fence,
    tasks: list(assignedTask),
    removedTasks: list(filledText),
    templates: list(template),
    removedTemplates: list(filledText),
  },
  {
    appliesTo: fence,
    set: count,
    part: object({ number: count, isLast: bool }),
    payloads: list(object({ ID: filledText, Data: text, IsTemplate: bool })),
    removedPayloads: list(filledText),
    facts: list(networkFact),
    removedFacts: list(filledText),
  },
);

export const logOptions = object(
  { stdout: bool, stderr: bool, follow: bool },
  { since: text, until: text, tail: count },
);

export const logRecord = object({ stream: oneOf('stdout', 'stderr'), at: filledText, bytes });

const managers = list(object({ nodeId: filledText, address: text }));
const role = oneOf('worker', 'manager');
const trust = object({ rootCertificates: list(text, 16) }, { wantedIssuer: text });
const level = object({ featureLevel: count }, { featureVersion: text });

export const agentMessageShapes: Readonly<Record<string, Shape>> = {
  askTrust: object({ version: oneOf(1) }),
  join: object(
    {
      version: oneOf(1),
      token: text,
      request: filledText,
      availability: oneOf('active', 'pause', 'drain'),
      description,
    },
    { address: both(filledText, words), listenProblem: words },
  ),
  openSession: object(
    { version: oneOf(1), nodeId: filledText, description, bootId: filledText },
    { address: filledText, holds: fence },
  ),
  heartbeat: object({ sessionId: filledText }),
  stopping: object({ sessionId: filledText }),
  description: object({ sessionId: filledText, description }),
  applied: object({ sessionId: filledText, fence }),
  needComplete: object({ sessionId: filledText, request: count }),
  statuses: object({
    sessionId: filledText,
    batch: count,
    statuses: list(object({ taskId: filledText, status: taskStatus })),
  }),
  logs: object({ sessionId: filledText, stream: count, records: list(logRecord) }),
  logsEnded: object({ sessionId: filledText, stream: count }, { error: text }),
};

export const managerMessageShapes: Readonly<Record<string, Shape>> = {
  trust: object({ version: oneOf(1), rootCertificate: text }),
  joined: object(
    {
      nodeId: filledText,
      address: text,
      certificate: filledText,
      rootCertificates: list(filledText, 16),
      managers,
    },
    { epoch: count },
  ),
  joinRefused: object({ why: oneOf('token', 'other'), text }),
  session: object(
    { version: oneOf(1), sessionId: filledText, heartbeatPeriodMs: count },
    { epoch: count, managers, role, trust, level },
  ),
  cluster: object({ managers, role }, { trust, level }),
  heartbeatAck: object({ heartbeatPeriodMs: count }),
  assignments: object({ assignments }),
  withdrawn: object({ tasks: list(filledText) }),
  statusesAck: object({ batch: count }),
  sessionEnded: object({ reason: text, removed: bool }, { fence }),
  openLogs: object({ stream: count, taskId: filledText, options: logOptions, batches: count }),
  moreLogs: object({ stream: count, batches: count }),
  closeLogs: object({ stream: count }),
};
