/**
 * What machines say to each other, and how it travels.
 * - `Peers`: calls and streams between nodes, over mutual TLS or in memory. `clusterMethods` is the one table of who may call what.
 * - Agents and managers talk through a `Transport`: in memory, or as a stream of `Peers`.
 * - Every message passes its codec, also in memory. Formats carry a version from the first byte. There is a limit on everything.
 */
export {
  type AgentTransportOptions,
  agentTransport,
  type JoinTransportOptions,
  joinTransport,
  serveAgentStreams,
} from './agents/transport.ts';
export { isSameAssignment } from './assignment.ts';
export type { CallContext, CallOptions } from './calls/calls.ts';
export type { Link } from './calls/link.ts';
export type { Stream } from './calls/message-stream.ts';
export {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
  MAX_MESSAGE_BYTES,
} from './codec.ts';
export type { LogOptions, LogRecord } from './logs.ts';
export { MAX_QUEUED_MESSAGES, type MemoryPair, memoryPair, memoryTransport, type Schedule } from './memory.ts';
export type {
  AgentMessage,
  AssignedTask,
  Assignments,
  ClusterLevel,
  Fence,
  ManagerMessage,
  RemoteManager,
  Trust,
} from './messages.ts';
export {
  type AttachableNetwork,
  type ContainerOfAttachment,
  certificateRenew,
  clusterMethods,
  imageArchive,
  imageById,
  imageHeld,
  managerResign,
  type NetworksChange,
  networkAttach,
  networkDescribe,
  networkDetach,
  networkFind,
  networksKnown,
  nodeRole,
  nodeTwin,
  raftMessages,
  raftSnapshot,
  type TaskLogsRequest,
  taskLogs,
} from './methods/cluster-methods.ts';
export { type Codec, nothing, opaque, packed } from './methods/codec.ts';
export type { Caller, CallMethod, From, Method, StreamMethod } from './methods/method.ts';
export type { Target } from './peers/connections.ts';
export { MemoryNetwork, memoryLinks } from './peers/memory-network.ts';
export type { Arrival, CertificateFacts, Judge, Network, Remote, ShownCertificate } from './peers/network.ts';
export { Peers, type PeersOptions } from './peers/peers.ts';
export { type RefusalEvent, RefusalLog } from './peers/refusal-log.ts';
export { Door } from './relay/door.ts';
export type { FromDoor, ToDoor } from './relay/messages.ts';
export { takeRelayed } from './relay/relayed.ts';
export { type ListenOptions, listenTls, type TlsListener } from './tls/listen.ts';
export type { ReadShown, TlsMeans } from './tls/means.ts';
export { tlsNetwork } from './tls/network.ts';
export type { AgentConnection, Connection, ManagerConnection, Transport } from './transport.ts';
export { type Hello, ownVersions, type Versions } from './wire/hello.ts';
